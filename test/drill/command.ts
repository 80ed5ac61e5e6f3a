/** The drill's command line: runs seeds, and prints the first failure of each rule as a transcript. */
import { Effect } from "effect"
import { existsSync, mkdirSync, writeFileSync } from "node:fs"
import { basename, join } from "node:path"
import { scriptOptions } from "../kit/scriptOptions.ts"
import { BUDGET_PATCHES } from "./budgets.ts"
import { CANARIES } from "./canaries.ts"
import type { History, Result } from "./history.ts"
import { installHooks, isSwitchable } from "./hooks.ts"
import { formatScript, listScripts, readScript } from "./scripts.ts"
import { switchCanary } from "./switches.ts"
import { SITE_THEMES, THEMES } from "./themes.ts"

const OPTIONS = {
  seed: { type: "string", default: "1" },
  count: { type: "string", default: "1" },
  kafka: { type: "string", default: "embedded" },
  parallel: { type: "string", default: "2" },
  script: { type: "string" },
  save: { type: "string" },
  canary: { type: "string" },
  theme: { type: "string" },
  rule: { type: "string" },
  "no-shrink": { type: "boolean", default: false },
  log: { type: "boolean", default: false }
} as const

const checkChoice = (flag: string, value: string | undefined, allowed: ReadonlyArray<string>): ReadonlyArray<string> =>
  value === undefined || allowed.includes(value) ? [] : [`${flag} is one of ${allowed.join(", ")}`]

const formatTranscript = ({ setup }: History, { lines }: Result, withLog: boolean): string =>
  [JSON.stringify(setup), ...lines.flatMap(({ isLog, text }) => withLog || !isLog ? [text] : [])].join("\n")

/** The canaries that can share a process. */
export const listSwitchable = (): ReadonlyArray<string> =>
  Object.keys(CANARIES).filter((name) => CANARIES[name]!.more === undefined && isSwitchable(CANARIES[name]!))

/** Runs the script of each canary, all in this process. Returns 0 if the drill detects them all. */
const runCanaries = async (names: ReadonlyArray<string>, print: (text: string) => void): Promise<number> => {
  const canaries = Object.entries(CANARIES).filter(([name]) => names.includes(name))
  installHooks(BUDGET_PATCHES, canaries)
  const { runHistory } = await import("./history.ts")
  const { embeddedStage } = await import("./clusters.ts")
  let missed = 0
  for (const [name, { invariant, script }] of canaries) {
    switchCanary(name)
    const { violations } = await runHistory(readScript(script), embeddedStage)
    const found = violations.find((violation) => violation.invariant === invariant)
    if (found === undefined) missed++
    print(found === undefined ? `${name} is not detected` : `${name} breaks invariant ${invariant}: ${found.rule}`)
  }
  return missed === 0 ? 0 : 1
}

/** Returns the exit code. */
export const drillCommand = async (args: ReadonlyArray<string>, print: (text: string) => void): Promise<number> => {
  const values = scriptOptions(OPTIONS, args)
  const [first, count, parallel] = [Number(values.seed), Number(values.count), Number(values.parallel)]
  const canary = CANARIES[values.canary ?? ""]
  const isReal = values.kafka === "real"
  const scripts = values.script === "all" ? listScripts() : values.script?.split(",")
  const canaries = values.canary === "all" ? listSwitchable() : values.canary?.split(",") ?? []
  const knownCanaries = canaries.length > 1 ? listSwitchable() : [...Object.keys(CANARIES), "all"]
  const mistakes = [
    ...(scripts ?? []).flatMap((name) =>
      name.endsWith(".json") && existsSync(name) ? [] : checkChoice("--script", name, listScripts())
    ),
    ...[first, count, parallel].every((n) => Number.isSafeInteger(n) && n > 0)
      ? []
      : ["--seed, --count and --parallel take a positive whole number"],
    ...checkChoice("--kafka", values.kafka, ["embedded", "real"]),
    ...checkChoice("--theme", values.theme, [...Object.keys(THEMES), ...SITE_THEMES]),
    ...isReal && SITE_THEMES.includes(values.theme ?? "")
      ? [`--theme ${values.theme} needs --kafka=embedded`]
      : [],
    ...canaries.flatMap((name) => checkChoice("--canary", name, knownCanaries))
  ]
  if (mistakes.length > 0) {
    print(mistakes.join("\n"))
    return 2
  }
  if (canaries.length > 1) return runCanaries(canaries, print)
  installHooks([...canary === undefined ? [] : [canary, ...canary.more ?? []], ...BUDGET_PATCHES])
  const { drawHistory, ON_REAL_BROKERS, runHistory, shrink } = await import("./history.ts")
  const histories = new Map(
    scripts?.map((name) => [basename(name, ".json"), readScript(name)]) ??
      Array.from(
        { length: count },
        (_, n) => [`${first + n}`, drawHistory(first + n, values.theme, isReal ? ON_REAL_BROKERS : {})]
      )
  )
  const stage = isReal ? (await import("./realClusters.ts")).realStage : (await import("./clusters.ts")).embeddedStage
  let runs = 0
  const failures = new Map<string, Array<string>>()

  const runOne = async (name: string, history: History): Promise<void> => {
    // A canary has to be detected only once.
    if (canary !== undefined && failures.size > 0) return
    runs++
    const result = await runHistory(history, stage)
    const violations = result.violations.filter(({ invariant, rule }) =>
      rule.includes(values.rule ?? "") && invariant === (canary?.invariant ?? invariant)
    )
    if (histories.size === 1 && violations.length === 0) print(formatTranscript(history, result, values.log))
    else if (isReal && violations.length === 0) print(`${name} passes on ${JSON.stringify(history.setup.site)}`)
    for (const { detail, invariant, rule } of violations) {
      const title = `invariant ${invariant}: ${rule}`
      const isFirst = !failures.has(title)
      failures.set(title, [...failures.get(title) ?? [], name])
      print(`${name} breaks ${title}: ${detail}`)
      if (!isFirst) continue
      // Real brokers do not repeat a run.
      const small = isReal || values["no-shrink"] ? history : await shrink(history, rule, stage)
      print(`${formatTranscript(small, small === history ? result : await runHistory(small, stage), values.log)}\n`)
      if (values.save === undefined) continue
      mkdirSync(values.save, { recursive: true })
      writeFileSync(join(values.save, `${name}.json`), formatScript(small))
    }
  }
  await Effect.runPromise(
    Effect.forEach(histories, ([name, history]) => Effect.promise(() => runOne(name, history)), {
      concurrency: isReal ? parallel : 1
    })
  )

  for (const [title, names] of [...failures].sort()) print(`${title}: ${names.join(" ")}`)
  const failed = new Set([...failures.values()].flat()).size
  const { system, user } = process.cpuUsage()
  const what = scripts === undefined ? `seeds from ${first}` : "scripts"
  print(`${runs} ${what}: ${failed} failed, in ${((system + user) / 1e6).toFixed(0)} CPU seconds`)
  return failed === 0 ? 0 : 1
}
