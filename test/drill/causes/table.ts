/** Every cause that the theme `causes` can draw, by its name. */
import { Dice } from "../../simulation/dice.ts"
import type { Causes } from "./cause.ts"
import { ACCESS } from "./table/access.ts"
import { GROUPS } from "./table/groups.ts"
import { MOVES } from "./table/moves.ts"
import { OUTAGES } from "./table/outages.ts"
import { RECORDS } from "./table/records.ts"
import { TOPICS } from "./table/topics.ts"

export const CAUSES: Causes = { ...OUTAGES, ...ACCESS, ...RECORDS, ...TOPICS, ...GROUPS, ...MOVES }

const rank = (name: string): number => new Dice(1, name).int(0, 1e9)

/** Shuffled, so that a few seeds in a row draw causes of different kinds. */
export const CAUSE_NAMES: ReadonlyArray<string> = Object.keys(CAUSES).sort((a, b) => rank(a) - rank(b))
