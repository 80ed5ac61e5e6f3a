/** Draws a site from the table, and simplifies one. */
import { Dice } from "../../simulation/dice.ts"
import { type Combination, listValues, matches, NONEXISTENT, REFUSALS } from "./combinations.ts"
import { type Dimension, PLAIN_SITE, type SiteValues, type StoredSite, TABLE, type Value } from "./table.ts"

/** The sites on which a theme's steps and oracles work. */
export interface Needs {
  /** By dimension, the values that may be drawn. */
  readonly only?: Combination
  /** The applications that the theme's steps use. */
  readonly always?: ReadonlyArray<Value<"applications">>
  /** These sites get the `restricted` applications. Without their ACLs, `promote` cannot check who uses a topic on an open cluster. */
  readonly restrictedWith?: ReadonlyArray<Combination>
  readonly never?: ReadonlyArray<Combination>
}

const MAX_ATTEMPTS = 5000

const drawValues = (dice: Dice, needs: ReadonlyArray<Needs>): SiteValues => {
  const listAllowed = <D extends Dimension>(dimension: D): ReadonlyArray<Value<D>> =>
    listValues(dimension).filter((value) =>
      needs.every(({ only }) => (only?.[dimension] as ReadonlyArray<string> | undefined)?.includes(value) !== false)
    )
  const draw = <D extends Dimension>(dimension: D): Value<D> =>
    dice.pick(listAllowed(dimension).flatMap((value) => Array<Value<D>>(TABLE[dimension][value].weight).fill(value)))
  const transform = draw("transform")
  const site: SiteValues = {
    file: draw("file"),
    flows: draw("flows"),
    names: draw("names"),
    mode: draw("mode"),
    transform,
    // Drawing another one only to reject it would make the sites without a transform rare.
    selection: transform === "none" ? "all" : draw("selection"),
    access: draw("access"),
    login: draw("login"),
    source: draw("source"),
    target: draw("target"),
    applications: listAllowed("applications").filter((name) =>
      dice.chance(TABLE.applications[name].weight) || needs.some(({ always }) => always?.includes(name))
    )
  }
  const isRestricted = needs.some(({ restrictedWith }) => restrictedWith?.some((one) => matches(site, one)))
  const applications = listAllowed("applications")
    .filter((name) => site.applications.includes(name) || (isRestricted && name === "restricted"))
  return { ...site, applications }
}

/** A site that onceover supports or, with `refusal`, one that it refuses for that reason alone. */
export const drawSite = (seed: number, needs: ReadonlyArray<Needs>, refusal?: string): SiteValues => {
  const dice = new Dice(seed, "site")
  const { reason, when: wanted = {} } = REFUSALS[refusal ?? ""] ?? {}
  const excluded = [
    ...Object.values(REFUSALS).filter((one) => one.reason !== reason).map(({ when }) => when),
    ...NONEXISTENT.map(([combination]) => combination),
    ...needs.flatMap(({ never = [] }) => never)
  ]
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const drawn = drawValues(dice, [...needs, { only: wanted }])
    // Rejecting a site for its share group would make the clusters without share groups rare.
    const isNeeded = (name: Value<"applications">) =>
      name !== "share" || needs.some(({ always }) => always?.includes(name))
    const site = [drawn, { ...drawn, applications: drawn.applications.filter(isNeeded) }]
      .find((one) => matches(one, wanted) && !excluded.some((combination) => matches(one, combination)))
    if (site !== undefined) return site
  }
  throw new Error(`No site has ${JSON.stringify([...needs, wanted])}.`)
}

/** Setups whose site is one value closer to the plain one. */
export const simplifySite = <S extends { readonly site?: Partial<StoredSite> }>(setup: S): ReadonlyArray<S> => {
  const { applications = [], selection: _, ...values } = setup.site ?? {}
  const changes: ReadonlyArray<Partial<StoredSite>> = [
    ...Object.entries(values).flatMap(([dimension, value]) => {
      const plain = PLAIN_SITE[dimension as keyof typeof values]
      return value === plain ? [] : [{ [dimension]: plain }]
    }),
    ...applications.filter((name) => !PLAIN_SITE.applications.includes(name))
      .map((name) => ({ applications: applications.filter((other) => other !== name) }))
  ]
  return changes.map((change) => ({ ...setup, site: { ...setup.site, ...change } }))
}
