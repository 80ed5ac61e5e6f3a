/** Only src/flow/state shares the kinds of control record. Any other kind is private to its file, and exported only for the tests. */
import { existsSync, readFileSync } from "node:fs"

const DEFINITION = /^export const (\w+)(?::[^=]+)? = defineKind\b/gm

const listKinds = (file: string): ReadonlyArray<string> =>
  existsSync(file) ? Array.from(readFileSync(file, "utf8").matchAll(DEFINITION), ([, name = ""]) => name) : []

/** Why a file outside src/flow/state may not import the value `name` from this file, or undefined if it may. */
export const findRawRecord = (file: string, name: string): string | undefined =>
  listKinds(file).includes(name)
    ? `${name} is a raw kind of control record: use a view or a change of src/flow/state, or add one there.`
    : undefined
