/** One run of an onceover command, as its operator sees it: the arguments, the exit code and the output. */
import type { FindingCode } from "../../src/catalog/catalog.ts"
import type { JudgedFinding } from "../../src/flow/findings/policy.ts"
import type { Route } from "./setup.ts"
import { addLines } from "../kit/reports.ts"

/** The fields of the `--json` reports that the oracle reads. */
export interface FlowReport {
  readonly name?: string
  readonly flow?: string
  readonly topics?: ReadonlyArray<string> | null
  readonly problems?: ReadonlyArray<string>
  readonly findingDetails?: ReadonlyArray<JudgedFinding>
  readonly runFindings?: ReadonlyArray<JudgedFinding>
  readonly alreadyPromoted?: ReadonlyArray<string>
  readonly groupMove?: { readonly earlier: ReadonlyArray<string> } | null
  readonly paused?: boolean
  readonly stranded?: ReadonlyArray<{ readonly topic: string }>
  readonly started?: boolean
  readonly reversed?: boolean
  readonly partitions?: ReadonlyArray<
    { readonly partition: number; readonly from: number; readonly to: number; readonly repeated: boolean }
  >
}

/** The sentences in a report. */
const listMessages = (value: unknown): ReadonlyArray<string> =>
  typeof value === "string"
    ? value.includes(" ") ? [value] : []
    : typeof value === "object" && value !== null
    ? Object.entries(value).flatMap(([key, inner]) =>
      key === "processes" || key === "findingDetails" ? [] : listMessages(inner)
    )
    : []

/** It has a name of its own, because it may duplicate nothing, unlike `replay --from`. */
export const REPLAY_DEAD_LETTERS = "replay --dead-letters"

export class Invocation {
  /** Without the file's name. */
  readonly args: ReadonlyArray<string>
  /** The routes that `--flow`, `--topic` and `--to` select. */
  readonly routes: ReadonlyArray<Route>
  /** Null while it runs. */
  code: number | null = null
  /** No fault and no other step happened while it ran. */
  isUndisturbed = true
  /** The same, except that the source may be down and a process frozen. */
  hasReachedTarget = true
  /** A process was frozen or cut off from the target at some time while it ran. */
  hasMissedProcess = false
  flows: ReadonlyArray<FlowReport> = []

  constructor(args: ReadonlyArray<string>, routes: ReadonlyArray<Route>) {
    this.args = args
    const [flow, to] = [this.option("--flow")?.replace(/\.reverse$/, ""), this.option("--to")]
    const topics = args.filter((_, index) => args[index - 1] === "--topic")
    this.routes = routes.filter((route) =>
      (flow ?? route.flow) === route.flow && (topics.length === 0 || topics.includes(route.topic)) &&
      (to ?? route.target) === route.target
    )
  }

  get name(): string {
    return this.has("--dead-letters") ? REPLAY_DEAD_LETTERS : this.args[0] ?? ""
  }

  get isPlannedPromotion(): boolean {
    return this.name === "promote" && !this.has("--force")
  }

  has(flag: string): boolean {
    return this.args.includes(flag)
  }

  option(flag: string): string | undefined {
    return this.has(flag) ? this.args[this.args.indexOf(flag) + 1] : undefined
  }

  finish(code: number, out: string): void {
    this.code = code
    if (out.startsWith("{")) {
      this.flows = (JSON.parse(out) as { flows?: ReadonlyArray<FlowReport> }).flows?.map(addLines) ?? []
    }
  }

  report({ flow, turns }: Route): FlowReport | undefined {
    return this.flows.find((one) => (one.name ?? one.flow) === (turns % 2 === 0 ? flow : `${flow}.reverse`))
  }

  /** Whether the report has the route's topic in its scope. */
  lists(route: Route): boolean {
    return this.report(route)?.topics?.includes(route.topic) === true
  }

  /** Of one flow, or of all. */
  findings(route?: Route): ReadonlyArray<JudgedFinding> {
    return (route === undefined ? this.flows : [this.report(route)]).flatMap((flow) => flow?.findingDetails ?? [])
  }

  /** Whether a finding with one of the codes has this topic or group as its subject. */
  names(route: Route, name: string, ...codes: ReadonlyArray<FindingCode>): boolean {
    return this.findings(route).some(({ code, subject }) => subject.name === name && codes.includes(code))
  }

  /** Of one flow, or of all. */
  messages(route?: Route): ReadonlyArray<string> {
    return [...new Set(listMessages(route === undefined ? this.flows : this.report(route)))]
  }

  toString(): string {
    return this.args.join(" ")
  }
}
