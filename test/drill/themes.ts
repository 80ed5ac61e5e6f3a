/**
 * A seed's theme chooses the kinds of step that its history is drawn from. Some faults take four or five particular steps, which a
 * draw from all kinds would almost never bring together. The site comes from site/table.ts, and a theme only says what its steps need.
 */
import { type Combination, listValues, WITHOUT_SHARE_GROUPS } from "./site/combinations.ts"
import type { Needs } from "./site/draw.ts"
import type { Dimension, Value } from "./site/table.ts"

export interface Theme {
  readonly weight: number
  /** The values that its sites may have. By default, that is all but equal offsets and an application at both sites. */
  readonly only?: Combination
  readonly always?: Needs["always"]
  /** Keys of draws.ts; a repeated one is more likely, and `a+b` is one after the other. Absent: a random third of all kinds. */
  readonly steps?: string
  /** The steps that precede those, joined by `+`. With several entries, one is drawn. `reverse` needs a flow that allows it. */
  readonly openings?: string
  /** The steps that follow those, joined by `+`. With several entries, one is drawn. */
  readonly endings?: string
  /** The least and the most draws from `steps`. */
  readonly length?: readonly [number, number]
  /** Chances that replace those in setup.ts, by the name of a setting, or `before-3.6`, `brokers`, `budgets`, `distance`, `pilot` or `processes`. */
  readonly chances?: Readonly<Record<string, number>>
  /** The flows have the transform of lookup.ts. */
  readonly hasLookup?: boolean
}

/** These themes have their own steps and oracles, in folders of their names. A seed draws from one only if it is chosen. */
export const NEIGHBORS = "neighbors"
export const HEALTHY = "healthy"
export const INJURED = "injured"
export const CAUSES = "causes"
export const REGIONS = "regions"
export const SITE_THEMES: ReadonlyArray<string> = [NEIGHBORS, HEALTHY, INJURED, CAUSES, REGIONS]

const allBut = <D extends Dimension>(dimension: D, ...left: ReadonlyArray<Value<D>>): ReadonlyArray<Value<D>> =>
  listValues(dimension).filter((value) => !left.includes(value))

const ANY_MODE: Combination = { mode: listValues("mode") }
const ONE_WAY: Combination = { flows: ["one", "side-by-side"] }
const EXACTLY_ONCE: Combination = { mode: ["share", "consumer"] }
const REVERSIBLE: Combination = { ...ONE_WAY, ...EXACTLY_ONCE, names: ["identical"], transform: ["none"] }

export const THEMES: Readonly<Record<string, Theme>> = {
  anything: { weight: 3 },
  failover: {
    weight: 2,
    only: ANY_MODE,
    steps: "promote heal+promote force resume pause reset straggle join translate retention"
  },
  outage: {
    weight: 2,
    only: ANY_MODE,
    steps: "force force promote resume freeze freeze kill down stall stall straggle straggle wake wake start",
    endings: "wait retire revoke+retire"
  },
  deletion: {
    weight: 1,
    steps: "promote force resume resume pause deleteSource deleteSource deleteTarget create grow",
    chances: { "sync.topic.deletes": 0.8 }
  },
  replay: {
    weight: 1,
    steps: "replay replay replay retention retention retention deleteTarget pause resume stop start promote"
  },
  blocked: {
    weight: 1,
    steps: "poison poison skip skip reload toggle pause resume stop start flood flood",
    chances: { processes: 0.5 }
  },
  transforms: {
    weight: 2,
    only: { transform: allBut("transform", "none") },
    steps:
      "flood poison poison deadLetters fixAndReplay replayDeadLetters reload skip pause resume replay promote force kill freeze wake stop start down stall",
    hasLookup: true,
    chances: { processes: 0.6, "tasks.max": 0.4, "ledger.patience.ms": 0.4 }
  },
  start: {
    weight: 1,
    steps: "reload reload create create deleteSource grow stop start promote",
    chances: { "topic.start": 0.5, "auto.offset.reset": 0.5 }
  },
  reverse: {
    weight: 5,
    only: REVERSIBLE,
    steps:
      "reverse reverse reverse reverse promote force resume pause straggle reset grow retention kill freeze down stall heal wake start"
  },
  rewind: { weight: 1, length: [4, 10], steps: "promote+reset+wait force+reset+wait resume" },
  twoWay: {
    weight: 1,
    only: { flows: ["both-ways"] },
    length: [4, 10],
    steps: "stop+flood+skip+start flood poison skip"
  },
  replayAgain: {
    weight: 2,
    length: [2, 6],
    steps: "pause+replay+retention+resume replay+wait+emptyTarget+replay stop+twoReplays+start"
  },
  equal: {
    weight: 4,
    only: { ...ONE_WAY, mode: ["equal"] },
    steps:
      "promote force resume pause reset straggle translate catchUp retention retention create grow deleteSource deleteTarget deleteTarget+replay replay skip kill freeze freeze stop start down stall heal wake wake",
    chances: { "topic.start": 0, "auto.offset.reset": 0, processes: 0.5 }
  },
  life: {
    weight: 5,
    only: { ...REVERSIBLE, flows: ["one"], file: ["migration", "recovery"] },
    length: [3, 5],
    steps: "days+failOver+days+protect+days+probe",
    chances: {
      "topic.start": 0,
      "auto.offset.reset": 0
    }
  },
  staged: {
    weight: 2,
    only: { ...ONE_WAY, ...EXACTLY_ONCE },
    length: [10, 20],
    steps:
      "moveGroup moveGroup moveGroup rehearse rehearse plan checkpoint reset join stop start promote promoteLive reverse"
  },
  access: {
    weight: 2,
    only: { ...ONE_WAY, ...ANY_MODE, file: allBut("file", "minimal", "aggregation") },
    always: ["restricted"],
    length: [8, 16],
    steps:
      "promote promote force resume resume pause reverse reverse create kill freeze down stall administer+heal wake wake start",
    chances: { "standby.read.only": 1 }
  },
  standby: {
    weight: 5,
    only: { ...ONE_WAY, ...EXACTLY_ONCE },
    length: [5, 10],
    steps:
      "wholeStall wholeStall wholeStall wholeStall+administer+heal wholeFreeze trickle trickle administer join restart",
    endings: "disaster administer+heal+disaster administer+heal+promote reverse+wholeStall+administer+heal",
    chances: {
      processes: 0.6,
      brokers: 0.7,
      budgets: 0.7
    }
  },
  links: {
    weight: 3,
    only: ONE_WAY,
    length: [3, 6],
    steps:
      "lastingCutOff+wake lastingCutOff+wake administer+lastingCutOff+heal lastingCutOff+toggle+wake lastingCutOff+restart+wake cutOff+trickle cutOff+wholeStall overlap+wake overlap+wake overlap+wake overlap+wake administer+overlap+heal drop+trickle",
    endings: "heal lastingCutOff+promote lastingCutOff+disaster",
    chances: { processes: 1, brokers: 0.6, distance: 0.3, "group.protocol": 0.5 }
  },
  // Only `--theme late` draws it.
  late: {
    weight: 0,
    only: { ...ONE_WAY, ...EXACTLY_ONCE },
    length: [3, 6],
    steps:
      "wholeDelay wholeDelay wholeDelay wholeDelay late+flood late+late+trickle late+restart late+toggle late+reload lateAdmin+administer",
    endings: "heal heal wake+promote late+promote late+promote+reverse lateAdmin+administer+promote",
    chances: {
      processes: 0.3,
      brokers: 0.9,
      "before-3.6": 0.8
    }
  },
  account: {
    weight: 3,
    only: ONE_WAY,
    length: [2, 4],
    steps: "neglect neglect neglect neglect+heal replaceBroker expire restart",
    endings: "promote promote wake+promote",
    chances: { processes: 0.4, brokers: 0.5, "on.source.gap": 0.7 }
  },
  quotas: {
    weight: 1,
    only: ONE_WAY,
    length: [1, 3],
    steps: "quota+heal quota+wake quota+restart+wake quota+reload+wake",
    endings: "heal wake+promote",
    chances: { "group.protocol": 0.15, processes: 0.5 }
  },
  ordinary: {
    weight: 1,
    only: { ...EXACTLY_ONCE, flows: ["one"] },
    length: [4, 8],
    steps: "trickle expire replaceBroker restart",
    endings: "linger",
    chances: { processes: 0.4, brokers: 0.5 }
  },
  memory: {
    weight: 2,
    only: ONE_WAY,
    length: [3, 6],
    steps: "flaw flaw+restart flaw+wholeStall flaw+wholeFreeze loss loss+restart",
    endings: "disaster",
    chances: { processes: 0.6, brokers: 0.5, "on.source.gap": 0.5 }
  },
  copies: {
    weight: 1,
    only: { ...EXACTLY_ONCE, flows: ["one"], transform: ["none"], target: ["kafka-4", "kafka-3"] },
    length: [2, 4],
    steps: "tamper tamper restart replayDeadLetters fixAndReplay",
    endings: "replayDeadLetters+promote",
    chances: {
      pilot: 0.6,
      processes: 0.4,
      "topic.start": 0,
      "auto.offset.reset": 0
    }
  },
  disks: {
    weight: 1,
    only: ONE_WAY,
    length: [3, 5],
    steps: "restore restore restore emptyEpoch restart",
    endings: "heal heal+promote",
    chances: {
      processes: 0.4,
      brokers: 0.5,
      budgets: 0.5,
      "topic.start": 0,
      "auto.offset.reset": 0
    }
  },
  bothSites: {
    weight: 5,
    only: { applications: listValues("applications") },
    always: ["both-sites"],
    length: [3, 6],
    openings: "deploy deploy restart+deploy reverse+heal+deploy reverse+reverse+heal+deploy promote+resume+deploy",
    steps:
      "deploy primaryReads primaryReads restart+primaryReads kill+primaryReads+start down+primaryReads+wake toggle falseAlarm+primaryReads",
    endings:
      "primaryReads+heal+linger primaryReads+heal+deleteInstances+promote primaryReads+heal+forceOverInstances heal+rewindInstances+linger",
    chances: { processes: 0.5 }
  },
  grants: {
    weight: 3,
    length: [2, 5],
    steps:
      "revokeInternal+flood+restart+wake revokeInternal+flood+linger+heal force+straggle+revokeInternal+restart+wake pause+flood+revokeInternal+restart+wake+resume revokeInternal+promote+wake revokeInternal+force+straggle+wake",
    endings: "wait wait retire revoke+retire revokeInternal+retire",
    chances: { processes: 0.4 }
  },
  failback: {
    weight: 2,
    only: { ...EXACTLY_ONCE, flows: ["both-ways"], names: ["prefixed"] },
    length: [2, 4],
    openings: "heal+roundTrip",
    steps: "heal+roundTrip restart",
    chances: { "topic.start": 0, "auto.offset.reset": 0, processes: 0.4 }
  },
  startAgain: {
    weight: 1,
    length: [4, 10],
    steps: "reload+wait reload+wait stop+start",
    chances: { "topic.start": 1 }
  }
}

/**
 * The drill's client needs requests that two services lack, and a share group can move only to a cluster that has them. Every theme
 * has a group with a member, and one without.
 */
const IN_EVERY_THEME: Needs = {
  only: { target: allBut("target", "event-hubs", "msk-serverless") },
  always: ["member", "assigns"],
  restrictedWith: [
    { access: ["open-target"] },
    { target: ["msk-scram"] },
    { access: ["none", "open", "iam"], target: ["confluent-cloud", "aiven", "redpanda"] }
  ],
  never: [{ applications: ["share"], target: WITHOUT_SHARE_GROUPS }]
}

const ONE_SITE: Combination = { applications: allBut("applications", "both-sites") }
const FOR_A_FAILOVER: Combination = { file: allBut("file", "aggregation") }

const OF_SITE_THEMES: Readonly<Record<string, Combination>> = {
  [HEALTHY]: { flows: ["one"] },
  [INJURED]: { ...FOR_A_FAILOVER, flows: ["one"], target: ["kafka-4", "kafka-3"] },
  [CAUSES]: {
    ...ONE_WAY,
    ...EXACTLY_ONCE,
    file: ["written", "minimal", "migration", "recovery"],
    transform: ["none", "module"],
    access: ["closed", "none"],
    source: ["kafka-4"],
    target: ["kafka-4"]
  },
  [REGIONS]: {
    ...EXACTLY_ONCE,
    file: ["written"],
    flows: ["both-ways", "two-files"],
    names: ["identical"],
    transform: ["none"],
    access: ["none"],
    login: ["none"],
    target: ["kafka-4", "kafka-3"],
    applications: ["member", "assigns", "share"]
  },
  [NEIGHBORS]: {
    file: ["written", "minimal", "migration", "recovery"],
    flows: ["one"],
    names: ["identical"],
    transform: ["none", "module"],
    access: ["closed", "none"],
    target: ["kafka-4", "kafka-3"],
    // Its own applications have ACLs.
    applications: allBut("applications", "both-sites", "restricted")
  }
}

/** For the steps that deny User:ANONYMOUS something, or that give an application all of its ACLs themselves. */
export const PLAIN_ACCESS: Needs = {
  only: { access: ["closed"], login: ["none"], applications: ["member", "assigns", "share"] }
}

export const listNeeds = (name: string): ReadonlyArray<Needs> => {
  if (SITE_THEMES.includes(name)) return [IN_EVERY_THEME, { only: { ...ONE_SITE, ...OF_SITE_THEMES[name] } }]
  const { always = [], only } = THEMES[name]!
  const usual: Combination = { flows: ["one", "side-by-side", "both-ways"], mode: allBut("mode", "equal") }
  return [IN_EVERY_THEME, { only: { ...ONE_SITE, ...FOR_A_FAILOVER, ...usual, ...only }, always }]
}
