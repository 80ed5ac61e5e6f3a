/** Scripted histories: the JSON files in histories/, which no change to the generator affects. */
import { globSync, readdirSync, readFileSync } from "node:fs"
import { basename, join } from "node:path"
import type { History } from "./history.ts"

const FOLDER = join(import.meta.dirname, "histories")

export const listScripts = (): ReadonlyArray<string> =>
  readdirSync(FOLDER).map((file) => basename(file, ".json")).sort()

/** Takes the name of a script in histories/, or the path of a JSON file. */
export const readScript = (name: string): History =>
  JSON.parse(readFileSync(name.endsWith(".json") ? name : join(FOLDER, `${name}.json`), "utf8")) as History

/** The scripts that onceover does not pass yet. `breaks` is the invariant and rule, as the drill prints them. */
export const listKnownFailures = () =>
  globSync(join(import.meta.dirname, "known-failures/*.json")).sort().map((path) => {
    const { breaks } = readScript(path) as History & { readonly breaks: string }
    return { name: basename(path, ".json"), path, breaks }
  })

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
