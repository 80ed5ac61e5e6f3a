/** The oracle's command line: runs seeds or cases, and prints the first failure of each rule as a transcript. */
import { installHooks } from "../drill/hooks.ts"
import { REFUSALS } from "../drill/site/combinations.ts"
import { scriptOptions } from "../kit/scriptOptions.ts"
import { CANARIES } from "./canaries.ts"
import { CASES } from "./cases.ts"
import { ALL_PROFILES } from "./profiles.ts"
import { drawScene, type Scene } from "./scene.ts"

const OPTIONS = {
  seed: { type: "string", default: "1" },
  count: { type: "string", default: "1" },
  case: { type: "string" },
  target: { type: "string" },
  refusal: { type: "string" },
  move: { type: "string" },
  canary: { type: "string" },
  log: { type: "boolean", default: false }
} as const

const checkNames = (flag: string, names: ReadonlyArray<string> = [], known: object): ReadonlyArray<string> =>
  names.every((name) => name in known) ? [] : [`${flag} takes ${Object.keys(known).join(", ")}`]

/** Prints the outcome of each move as a line of JSON. services.long.test.ts judges them. */
const printMoves = async (names: ReadonlyArray<string>, hasLog: boolean, print: (text: string) => void) => {
  const { ROLES, runMove } = await import("./move.ts")
  for (const name of names) {
    for (const role of ROLES) {
      const { transcript, ...outcome } = await runMove(name, role)
      print([...hasLog ? transcript : [], JSON.stringify({ name, role, ...outcome })].join("\n"))
    }
  }
  return 0
}

/** Returns the exit code. */
export const planCommand = async (args: ReadonlyArray<string>, print: (text: string) => void): Promise<number> => {
  const values = scriptOptions(OPTIONS, args)
  const [first, count] = [Number(values.seed), Number(values.count)]
  const canary = CANARIES[values.canary ?? ""]
  /** Without a range of seeds, a canary runs its own scene. */
  const listScenes = (chosen: string | undefined, known: object) => {
    const own = count === 1 && canary !== undefined && canary.scene in known ? canary.scene : undefined
    return chosen === "all" ? Object.keys(known) : (chosen ?? own)?.split(",")
  }
  const [cases, refusals] = [listScenes(values.case, CASES), listScenes(values.refusal, REFUSALS)]
  const target = values.target?.split(",")
  const moves = values.move?.split(",")
  const mistakes = [
    ...[first, count].every((n) => Number.isSafeInteger(n) && n > 0)
      ? []
      : ["--seed and --count take a positive whole number"],
    ...checkNames("--case", cases, CASES),
    ...checkNames("--target", target, ALL_PROFILES),
    ...checkNames("--refusal", refusals, REFUSALS),
    ...checkNames("--move", moves, ALL_PROFILES),
    ...checkNames("--canary", values.canary === undefined ? [] : [values.canary], CANARIES)
  ]
  if (mistakes.length > 0) {
    print(mistakes.join("\n"))
    return 2
  }
  installHooks(canary === undefined ? [] : [canary, ...canary.more ?? []])
  if (moves !== undefined) return await printMoves(moves, values.log, print)
  const { judgeScene } = await import("./oracle.ts")
  const scenes = cases?.map((name): [string, Scene] => [name, CASES[name]!]) ??
    refusals?.map((name): [string, Scene] => [name, drawScene(first, name)]) ??
    Array.from({ length: count }, (_, n): [string, Scene] => [`${first + n}`, drawScene(first + n)])
  const failures = new Map<string, Set<string>>()
  let runs = 0
  for (const [name, drawn] of scenes) {
    // A canary has to be detected only once.
    if (canary !== undefined && failures.has(canary.rule)) break
    runs++
    const scene = { ...drawn, ...target && { site: { ...drawn.site, target: "kafka-4" as const }, target } }
    const { transcript, violations } = await judgeScene(scene)
    const isShown = scenes.length === 1 || violations.some(({ rule }) => values.log || !failures.has(rule))
    if (isShown) print([JSON.stringify(scene), ...transcript].join("\n"))
    for (const { detail, rule } of violations) {
      failures.getOrInsert(rule, new Set()).add(name)
      print(`${name} breaks "${rule}": ${detail}`)
    }
  }
  for (const [rule, names] of failures) print(`${rule}: ${[...names].join(" ")}`)
  const failed = new Set(failures.values().flatMap((names) => names)).size
  const { system, user } = process.cpuUsage()
  const what = (cases ?? refusals) === undefined ? `seeds from ${first}` : "cases"
  print(`${runs} ${what}: ${failed} failed, in ${((system + user) / 1e6).toFixed(0)} CPU seconds`)
  return failed === 0 ? 0 : 1
}
