/**
 * A flow setting's role: where its resolved value is, whether the flow's processes must agree on it, and what the reverse flow
 * does with it. ResolvedFlow, the shared settings and the reverse flow follow from the roles. Pure.
 *
 * A part is the object that a table of settings resolves to: the flow itself, its `control` or its `offsets`.
 */

/** What a process tells the others about a setting. It must be no secret. The order of a list or a map does not count. */
export type SharedValue =
  | string
  | number
  | boolean
  | ReadonlyArray<string>
  | ReadonlyMap<string, string | ReadonlyArray<string>>

/** The role of a setting that resolves to one field by itself. */
export interface FieldRole<Written, Resolved> {
  /** Without it, the field has the value as it is written. */
  readonly convert?: (value: Written) => Resolved
  /**
   * Processes must agree on a setting that affects the copy or what the leader syncs. A function means "agree" too, and returns
   * what they compare. If a release changes the compared value, the processes warn of it during the rolling upgrade.
   */
  readonly processes:
    | "may-differ"
    | NoInfer<([Resolved] extends [SharedValue] ? "agree" : never) | ((value: Resolved) => SharedValue)>
  readonly reverse: "same" | NoInfer<((value: Resolved) => Resolved)>
}

/** The role of a setting that is resolved together with others. `Part` has the fields that are resolved in that way. */
export interface ComposedRole<Part> {
  /** Returns what the processes compare, or undefined while the setting has no effect. */
  readonly processes: "may-differ" | ((part: Part) => SharedValue | undefined)
  /** Returns the fields that differ in the reverse flow. */
  readonly reverse: "same" | ((part: Part) => NoInfer<Partial<Part>>)
}

export interface FieldSetting<Name extends string, Resolved> {
  readonly field: Name
  readonly convert: (value: never) => Resolved
  readonly role: ComposedRole<Readonly<Record<Name, Resolved>>>
}

export interface ComposedSetting<Part> {
  readonly role: ComposedRole<Part>
}

type AnyFieldSetting = Omit<FieldSetting<string, unknown>, "role"> & { readonly role: object }

/** A table in which every setting has a role. */
export type FlowSettings<Part> = Readonly<Record<string, AnyFieldSetting | ComposedSetting<Part>>>

/** The fields that a table's settings resolve to by themselves. */
export type FieldsOf<Table> = {
  readonly [Key in keyof Table as Table[Key] extends { readonly field: infer Name extends string } ? Name : never]:
    Table[Key] extends { readonly convert: (value: never) => infer Resolved } ? Resolved : never
}

export const makeFieldSetting = <Name extends string, Written, Resolved>(
  field: Name,
  { convert = (value) => value as unknown as Resolved, processes, reverse }: FieldRole<Written, Resolved>
): FieldSetting<Name, Resolved> => ({
  field,
  convert,
  role: {
    processes: processes === "may-differ"
      ? processes
      : (part) => typeof processes === "function" ? processes(part[field]) : part[field] as SharedValue,
    reverse: reverse === "same" ? reverse : (part) => ({ [field]: reverse(part[field]) }) as Record<Name, Resolved>
  }
})

export const resolveFields = <Table extends Readonly<Record<string, AnyFieldSetting | { readonly role: object }>>>(
  table: Table,
  values: Partial<Readonly<Record<keyof Table, unknown>>>
): FieldsOf<Table> =>
  Object.fromEntries(
    Object.entries(table).flatMap(([key, setting]) =>
      "field" in setting ? [[setting.field, setting.convert(values[key] as never)]] : []
    )
  ) as FieldsOf<Table>

/** A table whose roles need no field that `Part` lacks. */
type RolesOf<Part> = Readonly<
  Record<string, {
    readonly role: {
      readonly processes: ComposedRole<Part>["processes"]
      readonly reverse: "same" | ((part: Part) => object)
    }
  }>
>

/** By key: the values on which the flow's processes must agree. */
export const listSharedValues = <Part>(
  table: RolesOf<NoInfer<Part>>,
  part: Part
): ReadonlyArray<readonly [key: string, value: SharedValue]> =>
  Object.entries(table).flatMap(([key, { role: { processes } }]) => {
    const value = processes === "may-differ" ? undefined : processes(part)
    return value === undefined ? [] : [[key, value] as const]
  })

/** The part as the reverse flow has it. */
export const reversePart = <Part>(table: RolesOf<NoInfer<Part>>, part: Part): Part =>
  Object.assign({}, part, ...Object.values(table).map(({ role }) => role.reverse === "same" ? {} : role.reverse(part)))
