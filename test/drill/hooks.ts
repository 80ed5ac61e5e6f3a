/**
 * Node.js module hooks that run the product's unchanged source inside the drill. They replace the few exports that reach the
 * operating system with those of host.ts, and patch in a canary and the budgets. Call `installHooks` before anything imports src.
 */
import { readFileSync } from "node:fs"
import { registerHooks } from "node:module"
import { insertSwitches, planSwitch } from "./switches.ts"

export interface Patch {
  /** A file in src. */
  readonly file: string
  /** Must match exactly once. */
  readonly find: RegExp
  /** As for String.replace. */
  readonly replace: string
}

const SRC = new URL("../../src/", import.meta.url).href
const HOST = new URL("./host.ts", import.meta.url).href
const QUERY = "?drill"

const REPLACED: Readonly<Record<string, string>> = {
  "kafka/wire/client/brokerPool.ts": "makeBrokerPool",
  "kafka/group/membership/classicMembership.ts": "classicMembership",
  "kafka/group/membership/nativeMember.ts": "librdkafka",
  "config/readText.ts": "readText",
  "cli/outputFile.ts": "createFile",
  "cli/logging.ts": "makePino",
  "service/instanceId.ts": "claimInstance",
  "sync/schemas/http.ts": "openTransport",
  "metrics/http.ts": "serveHttp",
  "metrics/processMetrics.ts": "registerProcessMetrics",
  "mirror/copy/yieldEventLoop.ts": "yieldIfDue"
}

/** Throws if the patch does not match exactly once. */
export const readSource = ({ file, find }: Patch, text = readFileSync(new URL(SRC + file), "utf8")): string => {
  const matches = text.match(new RegExp(find, "g"))?.length ?? 0
  if (matches !== 1) throw new Error(`${find} matches src/${file} ${matches} times. Update canaries.ts or budgets.ts.`)
  return text
}

export const isSwitchable = (canary: Patch): boolean => planSwitch(readSource(canary), "", canary) !== null

/** `patches` always apply. Each of `switched` applies while `switchCanary` names it. */
export const installHooks = (
  patches: ReadonlyArray<Patch>,
  switched: ReadonlyArray<readonly [name: string, Patch]> = []
): void => {
  const patched = new Map<string, string>()
  for (const [file, inFile] of Map.groupBy(switched, ([, patch]) => patch.file)) {
    patched.set(SRC + file, insertSwitches(readSource(inFile[0]![1]), inFile))
  }
  for (const patch of patches) {
    patched.set(SRC + patch.file, readSource(patch, patched.get(SRC + patch.file)).replace(patch.find, patch.replace))
  }
  registerHooks({
    resolve: (specifier, context, next) => {
      const resolved = next(specifier, context)
      const { parentURL = "" } = context
      const isReplaced = parentURL.startsWith(SRC) && !parentURL.endsWith(QUERY) &&
        resolved.url.slice(SRC.length) in REPLACED
      return isReplaced ? { ...resolved, url: resolved.url + QUERY } : resolved
    },
    load: (url, context, next) => {
      if (url.endsWith(QUERY)) {
        const original = url.slice(0, -QUERY.length)
        const source = `export * from "${original}"; export { ${REPLACED[original.slice(SRC.length)]} } from "${HOST}"`
        return { format: "module", source, shortCircuit: true }
      }
      const source = patched.get(url)
      return source === undefined ? next(url, context) : { ...next(url, context), source }
    }
  })
}
