/** A broken invariant. README.md lists them. */
export interface Violation {
  readonly invariant:
    | 1
    | 2
    | 3
    | 4
    | 5
    | 6
    | 7
    | 8
    | 9
    | 10
    | 11
    | 12
    | 13
    | 14
    | 15
    | 17
    | 18
    | 19
    | 20
    | 22
    | 23
    | 24
    | 25
    | 26
    | 27
    | 28
    | 29
    | 32
    | 33
    | 34
    | 35
    | 36
  /** The kind of failure, which shrinking keeps. */
  readonly rule: string
  readonly detail: string
}

export const listValues = (records: ReadonlyArray<{ readonly value: string }>): string =>
  records.slice(0, 3).map(({ value }) => value).join(", ") +
  (records.length > 3 ? ` and ${records.length - 3} more` : "")
