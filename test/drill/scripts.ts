/** Scripted histories: the JSON files in histories/, which no change to the generator affects. */
import { readdirSync, readFileSync } from "node:fs"
import { basename, join } from "node:path"
import type { History } from "./history.ts"

const FOLDER = join(import.meta.dirname, "histories")

export const listScripts = (): ReadonlyArray<string> =>
  readdirSync(FOLDER).map((file) => basename(file, ".json")).sort()

/** Takes the name of a script in histories/, or the path of a JSON file. */
export const readScript = (name: string): History =>
  JSON.parse(readFileSync(name.endsWith(".json") ? name : join(FOLDER, `${name}.json`), "utf8")) as History

/** In a step, an absent field is 0 or false. */
const omitDefault = (key: string, value: unknown): unknown =>
  (value === 0 || value === false) && !/^\d+$/.test(key) ? undefined : value

/** One step on each line. */
export const formatScript = ({ about, seed, setup, steps }: History): string =>
  [
    "{",
    ...Object.entries({ about, seed, setup }).map(([key, value]) => `  "${key}": ${JSON.stringify(value)},`),
    `  "steps": [`,
    steps.map((step) => `    ${JSON.stringify(step, omitDefault)}`).join(",\n"),
    "  ]",
    "}\n"
  ].join("\n")
