/** Invariant 29: every process describes the whole flow, and none says that all is well while records are blocked or being left out. */
import type { StatusInput } from "../../../src/metrics/status.ts"
import { Onsets } from "./standby.ts"

/** What one process shows of one flow. */
export interface Screen {
  readonly process: { readonly name: string }
  readonly flow: StatusInput["flows"][number]
}

export interface UntrueScreen {
  readonly rule: string
  readonly detail: string
}

/** How long a block may take to reach another process. A rebalance that waits for a dead member is part of that. */
const REPORT_MS = 20_000

const listOwnBlocks = ({ flow }: Screen) =>
  flow.partitions.filter(({ blockedIn, state }) => state === "blocked" && blockedIn === undefined)

const saysAllIsWell = ({ flow: { summary } }: Screen): boolean =>
  summary?.causes.length === 0 || summary?.failover.verdict.startsWith("ready") === true

const isLeavingOut = ({ flow }: Screen): boolean =>
  flow.summary?.causes.some(({ headline }) => headline.startsWith("records are being left out")) === true

const isRunning = ({ flow: { state } }: Screen): boolean => state === "running" || state === "blocked"

export class ScreenJudge {
  readonly #untrue = new Onsets<string>()

  /** `isCalm`: every process reaches both clusters, so each can learn what the others know. */
  judge(screens: ReadonlyArray<Screen>, isCalm: boolean, nowMs: number): ReadonlyArray<UntrueScreen> {
    const running = screens.filter(isRunning)
    const atOnce = running.filter((one) => listOwnBlocks(one).length > 0 && saysAllIsWell(one)).map((one) => ({
      rule: "all is well beside a blocked partition",
      detail: `${one.process.name}: ${JSON.stringify(one.flow.summary)}`
    }))
    const pairs = running.flatMap((owner) =>
      running.filter((other) => isCalm && other !== owner && other.flow.name === owner.flow.name)
        .map((other) => [owner, other] as const)
    )
    const missed = pairs.flatMap(([owner, other]): ReadonlyArray<UntrueScreen> => {
      const who = `${other.process.name} and ${owner.process.name}`
      const hidden = listOwnBlocks(owner).filter(({ partition, topic }) =>
        saysAllIsWell(other) ||
        other.flow.partitions.some((at) => at.topic === topic && at.partition === partition && at.state !== "blocked")
      )
      return [
        ...hidden.map(({ partition, topic }) => ({
          rule: "a process does not show another's blocked partition",
          detail: `${who}: ${topic}-${partition}, blocked since ${owner.flow.since}`
        })),
        ...isLeavingOut(owner) && saysAllIsWell(other)
          ? [{ rule: "all is well while another process leaves records out", detail: who }]
          : []
      ]
    })
    this.#untrue.update(missed.map(({ detail }) => detail), nowMs)
    return [...atOnce, ...missed.filter(({ detail }) => nowMs - this.#untrue.sinceMs(detail) > REPORT_MS)]
  }
}
