/**
 * A seed's theme chooses the kinds of step and the settings that its history is drawn from. Some faults take four or five
 * particular steps, which a draw from all kinds would almost never bring together.
 */
export interface Theme {
  readonly weight: number
  /** Keys of draws.ts; a repeated one is more likely, and `a+b` is one after the other. Absent: a random third of all kinds. */
  readonly steps?: string
  /** The steps that precede those, joined by `+`. With several entries, one is drawn. `reverse` needs a flow that allows it. */
  readonly openings?: string
  /** The steps that follow those, joined by `+`. With several entries, one is drawn. */
  readonly endings?: string
  /** The least and the most draws from `steps`. */
  readonly length?: readonly [number, number]
  /** Chances that replace those in setup.ts, by the name of a setting or a layout, `init`, `before-3.6`, `brokers`, `budgets`, `distance`, `minimal`, `pilot` or `processes`. */
  readonly chances?: Readonly<Record<string, number>>
  /** Settings that every seed of the theme has. */
  readonly settings?: Readonly<Record<string, unknown>>
  /** The flows have the transform of lookup.ts. Do not draw `reverse`, which refuses them. */
  readonly hasLookup?: boolean
}

/** These themes have their own steps and oracles, in folders of their names. A seed draws from one only if it is chosen. */
export const NEIGHBORS = "neighbors"
export const HEALTHY = "healthy"
export const INJURED = "injured"
export const CAUSES = "causes"
export const SITE_THEMES: ReadonlyArray<string> = [NEIGHBORS, HEALTHY, INJURED, CAUSES]

export const BOTH_SITES = "bothSites"
export const FAILBACK = "failback"
export const GRANTS = "grants"

export const THEMES: Readonly<Record<string, Theme>> = {
  anything: { weight: 3 },
  failover: {
    weight: 2,
    steps: "promote heal+promote force resume pause reset straggle join translate retention",
    chances: { "two-flows": 0.35 }
  },
  outage: {
    weight: 2,
    steps: "force force promote resume freeze freeze kill down stall stall straggle straggle wake wake start"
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
    chances: { "delivery.guarantee": 0.5, "two-way": 0.35, processes: 0.5 }
  },
  transforms: {
    weight: 2,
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
    steps:
      "reverse reverse reverse reverse promote force resume pause straggle reset grow retention kill freeze down stall heal wake start",
    chances: { "replication.policy": 0, "delivery.guarantee": 0, "two-way": 0, "group.protocol": 0.4 }
  },
  rewind: { weight: 1, length: [4, 10], steps: "promote+reset+wait force+reset+wait resume" },
  twoWay: {
    weight: 1,
    length: [4, 10],
    steps: "stop+flood+skip+start flood poison skip",
    chances: { "two-way": 1 }
  },
  replayAgain: {
    weight: 2,
    length: [2, 6],
    steps: "pause+replay+retention+resume replay+wait+emptyTarget+replay stop+twoReplays+start"
  },
  equal: {
    weight: 4,
    steps:
      "promote force resume pause reset straggle translate catchUp retention retention create grow deleteSource deleteTarget deleteTarget+replay replay skip kill freeze freeze stop start down stall heal wake wake",
    settings: { offsets: "equal", "group.protocol": "consumer" },
    chances: { "delivery.guarantee": 0, "topic.start": 0, "auto.offset.reset": 0, "two-way": 0, processes: 0.5 }
  },
  life: {
    weight: 5,
    length: [3, 5],
    steps: "days+failOver+days+protect+days+probe",
    chances: {
      init: 1,
      "replication.policy": 0,
      "delivery.guarantee": 0,
      "topic.start": 0,
      "auto.offset.reset": 0,
      "two-way": 0,
      "two-flows": 0
    }
  },
  staged: {
    weight: 2,
    length: [10, 20],
    steps:
      "moveGroup moveGroup moveGroup rehearse rehearse plan checkpoint reset join stop start promote promoteLive reverse",
    chances: { "replication.policy": 0, "delivery.guarantee": 0, "two-way": 0 }
  },
  access: {
    weight: 2,
    length: [8, 16],
    steps:
      "promote promote force resume resume pause reverse reverse create kill freeze down stall administer+heal wake wake start",
    settings: { "sync.acls": "all", "standby.read.only": true },
    chances: { "replication.policy": 0, "delivery.guarantee": 0, "two-way": 0 }
  },
  standby: {
    weight: 5,
    length: [5, 10],
    steps:
      "wholeStall wholeStall wholeStall wholeStall+administer+heal wholeFreeze trickle trickle administer join restart",
    endings: "disaster administer+heal+disaster administer+heal+promote reverse+wholeStall+administer+heal",
    chances: {
      init: 0.8,
      processes: 0.6,
      brokers: 0.7,
      budgets: 0.7,
      "replication.policy": 0,
      "delivery.guarantee": 0,
      "two-way": 0
    }
  },
  links: {
    weight: 3,
    length: [3, 6],
    steps:
      "lastingCutOff+wake lastingCutOff+wake administer+lastingCutOff+heal lastingCutOff+toggle+wake lastingCutOff+restart+wake cutOff+trickle cutOff+wholeStall overlap+wake overlap+wake overlap+wake overlap+wake administer+overlap+heal drop+trickle",
    endings: "heal lastingCutOff+promote lastingCutOff+disaster",
    chances: { init: 0.8, processes: 1, brokers: 0.6, distance: 0.3, "group.protocol": 0.5, "two-way": 0 }
  },
  // Only `--theme late` draws it, so that the other seeds keep their histories.
  late: {
    weight: 0,
    length: [3, 6],
    steps:
      "wholeDelay wholeDelay wholeDelay wholeDelay late+flood late+late+trickle late+restart late+toggle late+reload lateAdmin+administer",
    endings: "heal heal wake+promote late+promote late+promote+reverse lateAdmin+administer+promote",
    chances: {
      init: 0.8,
      processes: 0.3,
      brokers: 0.9,
      "before-3.6": 0.8,
      "replication.policy": 0,
      "delivery.guarantee": 0,
      "two-way": 0
    }
  },
  account: {
    weight: 3,
    length: [2, 4],
    steps: "neglect neglect neglect neglect+heal replaceBroker expire restart",
    endings: "promote promote wake+promote",
    chances: { init: 0.8, processes: 0.4, brokers: 0.5, "on.source.gap": 0.7, "two-way": 0 }
  },
  quotas: {
    weight: 1,
    length: [1, 3],
    steps: "quota+heal quota+wake quota+restart+wake quota+reload+wake",
    endings: "heal wake+promote",
    chances: { "delivery.guarantee": 0.7, "group.protocol": 0.15, processes: 0.5, "two-way": 0 }
  },
  healthy: {
    weight: 1,
    length: [4, 8],
    steps: "trickle expire replaceBroker restart",
    endings: "linger",
    chances: { init: 0.8, processes: 0.4, brokers: 0.5, "two-way": 0, "two-flows": 0, "delivery.guarantee": 0 }
  },
  memory: {
    weight: 2,
    length: [3, 6],
    steps: "flaw flaw+restart flaw+wholeStall flaw+wholeFreeze loss loss+restart",
    endings: "disaster",
    chances: { init: 0.8, processes: 0.6, brokers: 0.5, "on.source.gap": 0.5, "two-way": 0 }
  },
  copies: {
    weight: 1,
    length: [2, 4],
    steps: "tamper tamper restart replayDeadLetters fixAndReplay",
    endings: "replayDeadLetters+promote",
    chances: {
      init: 0.8,
      pilot: 0.6,
      processes: 0.4,
      "delivery.guarantee": 0,
      "topic.start": 0,
      "auto.offset.reset": 0,
      "two-way": 0,
      "two-flows": 0
    }
  },
  disks: {
    weight: 1,
    length: [3, 5],
    steps: "restore restore restore emptyEpoch restart",
    endings: "heal heal+promote",
    chances: {
      init: 0.8,
      processes: 0.4,
      brokers: 0.5,
      budgets: 0.5,
      "two-way": 0,
      "topic.start": 0,
      "auto.offset.reset": 0
    }
  },
  // history.ts draws it with dice of its own, so that the other seeds keep their histories.
  [BOTH_SITES]: {
    weight: 0,
    length: [3, 6],
    openings: "deploy deploy restart+deploy reverse+heal+deploy reverse+reverse+heal+deploy promote+resume+deploy",
    steps:
      "deploy primaryReads primaryReads restart+primaryReads kill+primaryReads+start down+primaryReads+wake toggle falseAlarm+primaryReads",
    endings: "primaryReads+heal+linger primaryReads+heal+deleteInstances+promote primaryReads+heal+forceOverInstances",
    chances: { processes: 0.5, "replication.policy": 0.2, "two-way": 0, minimal: 0.5 }
  },
  // history.ts draws this one with dice of its own too.
  [GRANTS]: {
    weight: 0,
    length: [2, 5],
    steps:
      "revokeInternal+flood+restart+wake revokeInternal+flood+linger+heal force+straggle+revokeInternal+restart+wake pause+flood+revokeInternal+restart+wake+resume revokeInternal+promote+wake revokeInternal+force+straggle+wake",
    chances: { init: 0.5, processes: 0.4, "delivery.guarantee": 0.3 }
  },
  [FAILBACK]: {
    weight: 0,
    length: [2, 4],
    openings: "heal+roundTrip",
    steps: "heal+roundTrip restart",
    chances: { "two-way": 1, "delivery.guarantee": 0, "topic.start": 0, "auto.offset.reset": 0, processes: 0.4 }
  },
  startAgain: {
    weight: 1,
    length: [4, 10],
    steps: "reload+wait reload+wait stop+start",
    chances: { "topic.start": 1 }
  }
}
