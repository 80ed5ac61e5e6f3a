/** Compares micro benchmark figures with a baseline. */

/** The units, with their names in messages. */
export const UNITS = {
  instructions: "instructions",
  time: "times the reference loop",
  heapBytes: "heap bytes",
  bufferBytes: "buffer bytes"
} as const
export type Unit = keyof typeof UNITS

/** The cost of one operation, by case name. */
export type Figures = Readonly<Record<string, number>>
export type FiguresOf = Readonly<Partial<Record<Unit, Figures>>>

/** More than a fifth worse is a regression. */
export const TOLERANCE = 0.2

/** Absolute differences that are ignored: about one object or call. */
const SLACK: Readonly<Record<Unit, number>> = { instructions: 100, time: 0.02, heapBytes: 32, bufferBytes: 64 }

export interface Comparison {
  /** A message for each regression, and for each case that cannot be compared. */
  readonly problems: ReadonlyArray<string>
  /** Improvements beyond the tolerance. They do not fail the check, but the baseline should be updated. */
  readonly gains: ReadonlyArray<string>
}

const format = (value: number, unit: Unit): string =>
  unit === "time" ? value.toPrecision(3) : Math.round(value).toLocaleString("en")

const percent = (before: number, now: number): string =>
  before === 0 ? "from zero" : `${now > before ? "+" : ""}${((now / before - 1) * 100).toFixed(1)} %`

const describeChange = (name: string, unit: Unit, before: number, now: number): string =>
  `${name}: ${format(now, unit)} ${UNITS[unit]} per operation, ${format(before, unit)} in the baseline (${
    percent(before, now)
  })`

/** A case without a baseline is a problem, and so is a baseline without a case. */
export const compare = (unit: Unit, baseline: Figures, found: Figures, tolerance = TOLERANCE): Comparison => {
  const problems: Array<string> = []
  const gains: Array<string> = []
  for (const [name, now] of Object.entries(found)) {
    const before = baseline[name]
    if (before === undefined) problems.push(`${name}: has no ${unit} in the baseline`)
    else if (!Number.isFinite(now) || now < 0) problems.push(`${name}: ${now} ${UNITS[unit]} is not a valid figure`)
    else if (now > before * (1 + tolerance) + SLACK[unit]) problems.push(describeChange(name, unit, before, now))
    else if (now < before * (1 - tolerance) - SLACK[unit]) gains.push(describeChange(name, unit, before, now))
  }
  for (const name of Object.keys(baseline)) {
    if (found[name] === undefined) problems.push(`${name}: is in the baseline, but no case has this name`)
  }
  return { problems, gains }
}

/** A unit that is missing from the baseline is reported once, not per case. */
export const compareAll = (baseline: FiguresOf, found: FiguresOf, tolerance = TOLERANCE): Comparison => {
  const parts = (Object.entries(found) as ReadonlyArray<[Unit, Figures]>).map(([unit, figures]) => {
    const known = baseline[unit]
    return known === undefined
      ? { problems: [`the baseline has no ${unit}: create it with "npm run bench -- check --update"`], gains: [] }
      : compare(unit, known, figures, tolerance)
  })
  return { problems: parts.flatMap(({ problems }) => problems), gains: parts.flatMap(({ gains }) => gains) }
}
