/** The part of a run that is the same in every theme: the logins, the file's format and masks, two teams, and their oracles. */
import { Effect } from "effect"
import { deleteTopic } from "../../kit/embedded/model/topics.ts"
import type { Embedded } from "../../kit/embedded/embedded.ts"
import { Dice } from "../../simulation/dice.ts"
import type { Side } from "../clusters.ts"
import type { Violation } from "../oracle/violation.ts"
import { type Settings, without } from "../setup.ts"
import { Access } from "./access.ts"
import { CUSTOMERS, Customers, NAMED_CUSTOMERS, TOMBSTONE_MS } from "./customers.ts"
import { type Config, fitFlow, fitService, renderConfig, toProperties } from "./file.ts"
import { findStoredLeak, makeHashSecret } from "./leaks.ts"
import type { Security } from "./security.ts"
import type { SiteStep } from "./steps.ts"
import { isMasked, type StoredSite } from "./table.ts"
import { addTransforms, type NamedTopics } from "./transforms.ts"

/** Longer than a reload and a topic refresh take. */
const NOTICE_MS = 8000

export type SiteClusters = Readonly<Record<Side, Embedded & { readonly security: Security }>>

/** The site's team does not work on real brokers, and nobody searches them for leaks. */
export interface RealClusters {
  readonly security: Readonly<Record<Side, Security>>
  readonly hasRecords: (side: Side, topic: string) => boolean
}

/** What the site needs of a theme. */
export interface ThemeHost {
  /** What a mask must let pass of the theme's own topics. */
  readonly named: NamedTopics
  /** The operator adds a new topic to the mask before its team creates it. */
  readonly isCareful?: boolean
  /** No application moves, so the file may have settings that only a failover would object to. */
  readonly neverMoves?: boolean
  /** The flow selects the topics of the site's team. */
  readonly takesTopics: boolean
  readonly files: Map<string, string>
  readonly nameCopy: (topic: string) => string
  /** A transform names the copies. */
  readonly isRouted?: boolean
  /** No command has begun to move or pause a topic, so the site's team may work on east. */
  readonly isAtHome: () => boolean
  /** Writes the file again, and has the processes read it. */
  readonly deploy: Effect.Effect<unknown>
  /** Runs `work` while no process runs. A theme that lacks this draws no step that needs it. */
  readonly whileStopped?: (work: Effect.Effect<unknown>) => Effect.Effect<unknown>
  /** Makes an administrator's change, for a theme that must tell it from one of onceover's. */
  readonly administer?: (change: () => void) => void
  readonly note: (text: string) => void
  readonly fail: (violation: Violation) => void
}

export class SharedSite {
  readonly values: StoredSite
  readonly access: Access
  readonly #host: ThemeHost
  readonly #clusters: SiteClusters | undefined
  readonly #security: RealClusters["security"]
  readonly #hasRecords: RealClusters["hasRecords"]
  readonly #customers: Customers | undefined
  readonly #namedTopics = [CUSTOMERS]
  #flow: Settings = {}
  #secrets = 1
  #newTopics = 0

  constructor(values: StoredSite, seed: number, clusters: SiteClusters | RealClusters, host: ThemeHost) {
    this.values = values
    this.#host = host
    if ("security" in clusters) {
      this.#security = clusters.security
      this.#hasRecords = clusters.hasRecords
    } else {
      this.#clusters = clusters
      this.#customers = new Customers(values, clusters, new Dice(seed, "customers"))
      this.#security = { east: clusters.east.security, west: clusters.west.security }
      this.#hasRecords = (side, topic) =>
        clusters[side].state.topics.get(topic)?.partitions.some(({ log }) => log.endOffset > log.startOffset) === true
    }
    this.access = new Access(values, this.#security, host.fail)
  }

  readLogin(side: Side): Settings {
    return this.#security[side].login
  }

  /** Writes the client.properties that `init` needs for one end, and returns its options for them. */
  passLogin(end: "source" | "target", side: Side): ReadonlyArray<string> {
    const [path, text] = [
      `/etc/onceover/${side}.properties`,
      toProperties(without(this.readLogin(side), "acls.principal"))
    ]
    if (text === "") return []
    this.#host.files.set(path, text)
    return [`--${end}-config`, path]
  }

  /** Returns the text of a theme's file. `config` has the logins, and lacks the site's transforms. */
  render(config: Config): string {
    const named = [this.#host.named, { ...NAMED_CUSTOMERS, pattern: this.#namedTopics.join("|") }]
    const flows = config.flows
      .map((flow) => this.#host.neverMoves === true ? flow : fitService(flow, this.values))
      .map((flow) => addTransforms(fitFlow(flow, this.values), this.values, named, makeHashSecret(this.#secrets)))
    this.#flow = flows[0]!
    this.access.noteFlow(this.#flow)
    this.#grantReaders()
    return renderConfig({ ...config, flows }, this.values)
  }

  get #hasCustomers(): boolean {
    return this.#clusters?.east.state.topics.has(CUSTOMERS) === true
  }

  /** Only a mask can lose a key's deletion in a new way. A flow refuses a compacted topic if it does not keep partition order. */
  get #mayCompact(): boolean {
    const { "delivery.guarantee": guarantee, "group.protocol": protocol, ordering } = this.#flow
    return isMasked(this.values) && ordering !== "none" && (guarantee === undefined || protocol === "consumer")
  }

  /** A standby is not ready before its readers have access, so their owners grant it at once if the flow does not. */
  #grantReaders(): void {
    if (this.#host.neverMoves !== true && !this.access.copiesAcls) this.access.grantUncopied()
  }

  /** Gives the applications their grants for a new topic. */
  addTopic(name: string, home: Side = "east"): void {
    const { isRouted = false, nameCopy } = this.#host
    this.access.addTopic({ home, name, copy: nameCopy(name), isRouted })
    this.#grantReaders()
  }

  #createTopic(name: string, settings: Readonly<Record<string, string>> = {}): void {
    this.#host.note(`a team creates ${name} on east`)
    this.addTopic(name)
    if (this.#host.isCareful === true) this.access.grantUncopied()
    this.#clusters!.east.createTopic(name, { settings })
    this.#customers!.write(name, false)
  }

  #writeCustomers(): void {
    const compaction = { "cleanup.policy": "compact", "delete.retention.ms": `${TOMBSTONE_MS}` }
    if (!this.#hasCustomers) this.#createTopic(CUSTOMERS, this.#mayCompact ? compaction : {})
    this.#customers!.write(CUSTOMERS, true)
  }

  /** Call it once the file is written. Without a mask, the team starts only with a step that needs it. */
  open(): void {
    if (this.#clusters !== undefined && isMasked(this.values)) this.#writeCustomers()
  }

  /** The operator adds the topic to the mask, but unless careful only once the flow has met it. */
  readonly #addTopic = Effect.gen({ self: this }, function*() {
    const name = `signups-${++this.#newTopics}`
    if (!isMasked(this.values)) return this.#createTopic(name)
    const isLate = this.#host.isCareful !== true
    if (isLate) {
      this.#createTopic(name)
      yield* Effect.sleep(NOTICE_MS)
      this.judge()
    }
    this.#namedTopics.push(name)
    yield* this.#host.deploy
    if (!isLate) this.#createTopic(name)
  })

  /** One mask for all topics would stop the theme's own too. */
  readonly #rotateSecret = Effect.gen({ self: this }, function*() {
    if (this.values.transform !== "hash" || this.values.selection === "all") return
    this.#secrets++
    yield* this.#host.deploy
    yield* Effect.sleep(NOTICE_MS)
    this.#writeCustomers()
    yield* Effect.sleep(NOTICE_MS)
    yield* this.#host.whileStopped!(Effect.sync(() => {
      this.judge()
      const { state, wake } = this.#clusters!.west
      for (const copy of this.#namedTopics.flatMap((name) => state.topics.get(this.#host.nameCopy(name)) ?? [])) {
        deleteTopic(state, copy)
      }
      wake()
    }))
  })

  readonly #rotateLogin = Effect.suspend(() => {
    const { administer = (change) => change(), deploy } = this.#host
    administer(() => {
      for (const security of Object.values(this.#security)) security.rotateLogin()
    })
    return deploy
  })

  readonly #passDowntime = Effect.gen({ self: this }, function*() {
    this.#writeCustomers()
    yield* Effect.sleep(2 * TOMBSTONE_MS)
    if (this.#mayCompact) this.#customers!.cleanLog()
  })

  readonly change = Effect.fnUntraced({ self: this }, function*(this: SharedSite, { what }: SiteStep) {
    const [customers, host] = [this.#customers, this.#host]
    if (what !== "rotateLogin" && !host.isAtHome()) return
    if ((customers === undefined || !host.takesTopics) && what !== "rotateLogin" && what !== "rotateGrant") return
    host.note(`the site changes: ${what}`)
    switch (what) {
      case "rotateLogin":
        return yield* this.#rotateLogin
      case "rotateGrant":
        return this.access.rotateGrant()
      case "newTopic":
        return yield* this.#addTopic
      case "downtime":
        return yield* host.whileStopped!(this.#passDowntime)
      case "newField":
        customers!.addField()
        break
      case "newEventType":
        customers!.addEventType()
        break
      case "rotateSecret":
        yield* this.#rotateSecret
    }
    return this.#writeCustomers()
  })

  /** Call it whenever the theme judges the clusters. */
  judge(): void {
    const [clusters, { fail, isAtHome, nameCopy }] = [this.#clusters, this.#host]
    for (const side of ["east", "west"] as const) {
      const leak = clusters && findStoredLeak(side, clusters[side])
      if (leak) fail(leak)
    }
    for (const violation of this.#customers?.judge(nameCopy(CUSTOMERS)) ?? []) fail(violation)
    this.access.judgeCopies(this.#hasRecords)
    if (isAtHome()) this.access.judgeHome()
  }

  /** A copy of one of the team's topics has a record twice, as at-least-once delivery allows. */
  get hasDuplicates(): boolean {
    const topics = [CUSTOMERS, ...Array.from({ length: this.#newTopics }, (_, n) => `signups-${n + 1}`)]
    return this.#flow["delivery.guarantee"] === "at-least-once" &&
      topics.some((topic) => this.#customers?.hasDuplicates(this.#host.nameCopy(topic)))
  }

  /** The number of deleted customers that the copy still has. */
  countUndeleted(): number {
    return this.#customers?.countUndeleted(this.#host.nameCopy(CUSTOMERS)) ?? 0
  }
}
