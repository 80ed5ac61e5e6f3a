/** In a flow that masks, records have a secret. site/leaks.ts searches for it, and this judges what a `MaskJson` puts in its place. */
import type { Dice } from "../simulation/dice.ts"
import type { Side } from "./clusters.ts"
import type { Oracle } from "./oracle/oracle.ts"
import type { Settings } from "./setup.ts"
import { MARKER, markValue } from "./site/leaks.ts"
import { isMasked } from "./site/table.ts"
import type { Entry } from "./view.ts"
import type { World } from "./world.ts"

/** Each way to mask the secret, and what a reader of the target then finds in its place. */
const MASKS: ReadonlyArray<readonly [Settings, RegExp]> = [
  [{}, /^undefined$/],
  [{ "transforms.mask.replacement": "hidden" }, /^hidden$/],
  [{ "transforms.mask.replace.with": "blank" }, /^AAAA$/],
  [{ "transforms.mask.replace.with": "hash", "transforms.mask.hash.secret": "a key of the drill" }, /^[0-9a-f]{64}$/]
]

/** For a flow that has another transform. */
export const addMask = (dice: Dice, settings: Settings): Settings => ({
  ...settings,
  transforms: `${settings["transforms"]},mask`,
  "transforms.mask.type": "MaskJson",
  "transforms.mask.fields": "secret",
  ...dice.pick(MASKS)[0]
})

const hasMaskJson = (settings: Settings): boolean => "transforms.mask.type" in settings

/** Undefined unless the flow has a mask. A dead-letter topic may get what `MaskJson` hides, so that is marked only for the output. */
export const makeSecret = ({ settings, site }: World, side: Side, value: string): string | undefined => {
  if (isMasked(site.values)) return markValue(side, value)
  return hasMaskJson(settings) ? MARKER + value : undefined
}

/** `copy` is a record that onceover has written. */
export const judgeMasked = (oracle: Oracle, copy: Entry, where: string): void => {
  if (copy.secret?.startsWith(MARKER)) return oracle.fail(33, "did not mask a record", where)
  if (!hasMaskJson(oracle.settings)) return
  const isConfigured = ([mask]: typeof MASKS[number]) =>
    Object.entries(mask).every(([key, value]) => oracle.settings[key] === value)
  const [, expected] = MASKS.findLast(isConfigured)!
  if (!expected.test(String(copy.secret))) {
    oracle.fail(35, "masked a record in another way", `${where} has ${copy.secret}`)
  }
}
