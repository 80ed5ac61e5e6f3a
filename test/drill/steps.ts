/**
 * Everything that can happen in a history. A step is plain data, so a history can be shrunk, saved and written by hand. It must
 * be harmless in any state, so that shrinking can remove the steps before it.
 */
import type { Quota } from "../kit/embedded/quotas.ts"
import type { Batch } from "./applications.ts"
import type { InstanceKind } from "./bothSites.ts"
import type { Side } from "./clusters.ts"
import type { LiveTopicName } from "./life/life.ts"
import type { ChangeName } from "./life/users.ts"
import type { Stall } from "./network.ts"
import type { EditName } from "./setup.ts"
import type { SiteStep } from "./site/steps.ts"

export type End = "source" | "target"

export type InternalTopicKind = "control" | "ledger" | "offsets" | "history"

/** An absent index is 0. */
export interface TopicChoice {
  /** 0 is `orders`, and 1 is the other topic. */
  readonly topic?: number
}

export interface LogChoice extends TopicChoice {
  readonly partition?: number
  /** Absent: the cluster on which the topic's applications run. */
  readonly end?: End
}

export interface GroupChoice extends LogChoice {
  /** 0 is `billing`, 1 is `shipping`, and 2 is `workers`, a share group if the site has one. */
  readonly group?: number
}

export interface StallChoice extends Pick<Stall, "kind" | "side"> {
  readonly ms: number
  readonly broker?: number | undefined
}

export interface DiskChoice extends TopicChoice {
  readonly partition?: number
  readonly count: number
  /** Absent: the processes keep running. Otherwise they start again afterwards. */
  readonly services?: "stopped" | "killed" | undefined
}

/** A moment within a command. */
export interface RequestPoint {
  /** The number of the request that the command is about to send. */
  readonly at: number
  /** Only requests that change a cluster are counted. */
  readonly countsWrites?: boolean
}

export interface CommandStep extends TopicChoice {
  readonly do: "onceover"
  /** The command and its flags, without the file and the options that depend on the topic's state. */
  readonly line: string
  readonly namesFlow?: boolean
  readonly namesTopic?: boolean
  /** The value of `--group`. */
  readonly group?: string
  /** The operator stops the clients first. */
  readonly stopsClients?: boolean
  /** The operator runs it again: always or, with `killed`, if it was killed. */
  readonly repeats?: boolean
  readonly killed?: RequestPoint | undefined
  /** With `holds`, the network holds the command's requests until the steps are done. */
  readonly meanwhile?: RequestPoint & { readonly holds?: boolean; readonly steps: ReadonlyArray<Step> } | undefined
}

export type Step =
  | SiteStep
  // Applications. An absent `count` reads everything.
  | { readonly do: "wait"; readonly ms: number }
  | { readonly do: "fill"; readonly count: number; readonly reads: ReadonlyArray<number | "all"> } & TopicChoice
  | { readonly do: "produce" } & LogChoice & Batch
  | { readonly do: "flood" } & Batch
  | { readonly do: "consume"; readonly count?: number | undefined } & GroupChoice
  | { readonly do: "join" | "rehearse" } & GroupChoice
  | { readonly do: "endTransactions"; readonly commits?: boolean }
  | { readonly do: "stopClients" }
  | { readonly do: "checkpoint"; readonly fraction?: number } & TopicChoice
  // An application at both sites (bothSites.ts). With `isFirst`, the standby's instance gets ahead of the primary's.
  | {
    readonly do: "runOnStandby"
    readonly kind: InstanceKind
    readonly isFirst?: boolean
    readonly precedesPrimary?: boolean
  }
  | { readonly do: "runOnPrimary"; readonly kind: InstanceKind }
  | { readonly do: "deleteInstances" | "rewindInstances" }
  | { readonly do: "forceOverInstances" }
  | { readonly do: "roundTrip"; readonly isForced?: boolean; readonly translatesBack?: boolean }
  // onceover
  | { readonly do: "launch"; readonly awaitsStart?: boolean }
  | CommandStep
  | { readonly do: "toggle"; readonly times: number } & TopicChoice
  | { readonly do: "verify" | "retire" }
  | { readonly do: "reverse"; readonly steps: ReadonlyArray<Step>; readonly stranded: string }
  | { readonly do: "reload"; readonly edits: ReadonlyArray<EditName>; readonly host?: number | "all" }
  // Kafka's own tools
  | { readonly do: "reset"; readonly fraction?: number } & GroupChoice
  | { readonly do: "create" } & TopicChoice & Batch
  | { readonly do: "delete" | "grow"; readonly end: End } & TopicChoice
  | { readonly do: "acceptPoison" } & TopicChoice
  | { readonly do: "retention"; readonly fraction: number } & LogChoice
  // `retention` deletes at will. With `expire`, the groups catch up and the target's retention deletes what they have read.
  | { readonly do: "expire" } & LogChoice
  // The ordinary life of a cluster (life/). With `accepts`, the operator prefers `--allow` to a remedy.
  | { readonly do: "change"; readonly name: LiveTopicName; readonly what: ChangeName; readonly choice?: number }
  | { readonly do: "failOver"; readonly isForced?: boolean; readonly accepts?: boolean }
  | { readonly do: "protect"; readonly stranded?: string | undefined; readonly accepts?: boolean }
  | { readonly do: "probe" }
  // An unattended standby (standby/). `watch` waits and polls /status. `heal` stops the faults, and waits for convergence.
  | { readonly do: "configure" | "grant" } & TopicChoice
  // A client compacts a copy, or overwrites its keys. With `isUnwatched`, no process runs while the config is set.
  | { readonly do: "tamper"; readonly what: "compact" | "overwrite"; readonly isUnwatched?: boolean }
  | { readonly do: "addUser" | "heal" }
  // `carryOn` waits for the same while a process is still cut off.
  | { readonly do: "carryOn" }
  // `keepUp` writes to every partition meanwhile, and judges how long the records wait.
  | { readonly do: "watch" | "keepUp"; readonly ms: number }
  // Faults. `before` is the request that the process is about to send, after `passes` others of its kind. A freeze ends after `ms`.
  | {
    readonly do: "kill" | "freeze"
    readonly host?: number
    readonly before?: string | undefined
    readonly passes?: number
    readonly ms?: number
  }
  | { readonly do: "stop" | "start"; readonly host?: number }
  | { readonly do: "down"; readonly side: Side }
  // The mirror loses its ACLs on the source topic until the faults stop.
  | { readonly do: "revoke" } & TopicChoice
  // The same for one of the internal topics of the topic's flow.
  | { readonly do: "revokeInternal"; readonly kind: InternalTopicKind } & TopicChoice
  // A quota throttles the mirror until the faults stop.
  | { readonly do: "quota"; readonly side: Side; readonly quota: Quota }
  // The broker counts from 1. Another one takes its partitions, and it restarts.
  | { readonly do: "replaceBroker"; readonly side: Side; readonly broker: number }
  // A backup of the source, `lost` records, a restore, and `count` new records before any process reconnects.
  // With `isRead`, one group reads the lost records first, and is synced.
  | { readonly do: "restore"; readonly lost: number; readonly elections?: number; readonly isRead?: boolean }
    & DiskChoice
  // Compaction removes the `count` records of one leader epoch, and the partition moves to a new replica.
  | { readonly do: "emptyEpoch" } & DiskChoice
  // The next steps run during the stall. Without `broker`, which counts from 1, the whole cluster stalls.
  | { readonly do: "stall" } & StallChoice
  // The same for the process of one host. With `flaps`, the stall comes and goes.
  | { readonly do: "cutOff"; readonly host?: number; readonly flaps?: boolean } & StallChoice
  // The open connections to a cluster fall silent, and new ones work. With `all`, those of every process and command do.
  | { readonly do: "drop"; readonly side: Side; readonly host?: number | "all" }
  // The network holds a request of any process or command for `ms`, after `passes` others of its kind, and closes its connection.
  // Its broker then refuses connections for `refusesMs`.
  | {
    readonly do: "late"
    readonly side: Side
    readonly request: string
    readonly passes?: number
    readonly ms: number
    readonly refusesMs?: number
  }
  | { readonly do: "wake" }

export type StepOf<Kind extends Step["do"]> = Step & { readonly do: Kind }

/** The step without its complication, or the same object if it has none. */
export const simplifyStep = (step: Step): Step => {
  if (step.do === "reverse") return { ...step, steps: step.steps.slice(0, 1).map(simplifyStep) }
  if (step.do !== "onceover" || !(step.killed ?? step.meanwhile ?? step.repeats)) return step
  return { ...step, repeats: false, killed: undefined, meanwhile: undefined }
}
