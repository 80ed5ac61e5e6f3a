/** Computes which pairs of the table's values the seeds draw. */
import { type Combination, listValues, NONEXISTENT, REFUSALS } from "./combinations.ts"
import { drawSite, type Needs } from "./draw.ts"
import { type Dimension, TABLE } from "./table.ts"

type Choice = readonly [Dimension, string]

const DIMENSIONS = Object.keys(TABLE) as ReadonlyArray<Dimension>

const listPairsOf = (choices: ReadonlyArray<Choice>): ReadonlyArray<readonly [Choice, Choice]> =>
  choices.flatMap((a, n) =>
    choices.slice(n + 1).filter(([other]) => other !== a[0] || other === "applications").map((b) => [a, b] as const)
  )

const namePair = (pair: ReadonlyArray<Choice>): string => pair.map((choice) => choice.join(" ")).join(" with ")

/** A combination of three values rules no pair out. */
const rulesOut = (combination: Combination, pair: ReadonlyArray<Choice>): boolean =>
  Object.entries(combination).every(([dimension, values]: [string, ReadonlyArray<string>]) =>
    pair.some(([own, value]) => own === dimension && values.includes(value))
  )

const ALL_PAIRS = listPairsOf(DIMENSIONS.flatMap((one) => listValues(one).map((value): Choice => [one, value])))
const EXCLUDED = [...Object.values(REFUSALS).map(({ when }) => when), ...NONEXISTENT.map(([one]) => one)]

/** The pairs that exist, and that onceover does not refuse. */
export const SUPPORTED_PAIRS: ReadonlySet<string> = new Set(
  ALL_PAIRS.filter((pair) => !EXCLUDED.some((one) => rulesOut(one, pair))).map(namePair)
)

export const listDrawnPairs = (needs: ReadonlyArray<Needs>, seeds: number): ReadonlySet<string> => {
  const drawn = new Set<string>()
  for (let seed = 1; seed <= seeds; seed++) {
    const site = drawSite(seed, needs)
    const choices = DIMENSIONS.flatMap((one) => [site[one]].flat().map((value): Choice => [one, value]))
    for (const pair of listPairsOf(choices)) drawn.add(namePair(pair))
  }
  return drawn
}
