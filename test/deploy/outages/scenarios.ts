/** Outages as Prometheus sees them, with the alerts that they must raise and what the dashboard's first row must show. */
import { readScrape, type Scrape } from "./scrapes.ts"

/** The lines of a panel, with their values. A panel that shows only text has the value 1. */
type Lines = Readonly<Record<string, number>>

export interface Phase {
  readonly minutes: number
  /** What each pod exports meanwhile. */
  readonly pods: Readonly<Record<string, Scrape>>
  /** All alerts that fire in the phase's last minute. */
  readonly firing?: ReadonlyArray<string>
  /** The four panels in that minute. */
  readonly shows?: readonly [wrong: Lines, lost: Lines, works: Lines, run: Lines]
}

export interface Scenario {
  readonly name: string
  readonly phases: ReadonlyArray<Phase>
  /** Every alert that fires at any time, and how often it begins to. */
  readonly fired: Readonly<Record<string, number>>
}

const MINUTE = 60

const change = (name: string, values: Scrape): Scrape => ({ ...readScrape(name), ...values })
const omit = (name: string, pattern: RegExp): Scrape =>
  Object.fromEntries(Object.entries(readScrape(name)).filter(([series]) => !pattern.test(series)))

const HEALTHY = change("healthy", { "onceover_failover_at_risk_seconds{flow=\"f\"}": 3 })
const BEFORE: Phase = { minutes: 20, pods: { a: HEALTHY, b: HEALTHY }, firing: [] }
/** A process that has not tried a cluster yet. The capture can be too late for that moment. */
const STARTING = omit("starting", /broker_problems|cluster_down/)
/** Both pods are replaced, and none is scraped for a while. */
const RESTART: ReadonlyArray<Phase> = [{ minutes: 3, pods: {} }, { minutes: 1, pods: { c: STARTING } }]
const RECOVERY: Phase = { minutes: 40, pods: { c: HEALTHY }, firing: [] }

const listOutagePhases = (end: "source" | "target"): ReadonlyArray<Phase> => [
  { minutes: 1, pods: { a: readScrape(`${end} failing`), b: readScrape(`${end} failing`) }, firing: [] },
  { minutes: 2, pods: { a: readScrape(`${end} down`), b: readScrape(`${end} down, follower`) } }
]
const continueOutage = (end: "source" | "target", minutes: number): Phase => ({
  minutes,
  pods: { a: readScrape(`${end} down`), b: readScrape(`${end} down, follower`) }
})

const lastKnown = (seconds: number, ageMinutes: number): Lines => ({
  "f: last known, the records of": seconds,
  "f: plus any written since that measurement, whose age is": ageMinutes * MINUTE
})
const DRY_RUN = { "onceover promote FILE --flow 'f' --to west --force --dry-run": 1 }
const showSourceDown = (minutes: number): NonNullable<Phase["shows"]> => [
  { "f: the source east has been down for": minutes * MINUTE },
  lastKnown(3, minutes + 1),
  { "f: yes, with --force; it was ready before the outage": 1 },
  DRY_RUN
]
const showTargetDown = (minutes: number, lost: Lines): NonNullable<Phase["shows"]> => [
  { "f: the target west has been down for": minutes * MINUTE },
  lost,
  { "f: no, the target cannot be used": 1 },
  { "f: restore west, and the mirror continues by itself": 1 }
]
const AT_RISK_WITHOUT_TARGET = readScrape("target down, follower")["onceover_failover_at_risk_seconds{flow=\"f\"}"] ??
  -1
const NOT_READY = change("healthy", {
  "onceover_failover_ready{flow=\"f\"}": 0,
  "onceover_failover_findings{flow=\"f\",code=\"copies-deleted\",severity=\"problem\"}": 1
})

const HIDDEN = change("healthy", {
  "onceover_failover_ready{flow=\"f\"}": 0,
  "onceover_failover_findings{flow=\"f\",code=\"source-topic-hidden\",severity=\"problem\"}": 1
})

export const SCENARIOS: ReadonlyArray<Scenario> = [
  {
    name: "a healthy flow is shown as ready",
    phases: [{
      ...BEFORE,
      shows: [
        { "f has been ready for": 19 * MINUTE },
        { "f: the records of the last": 3 },
        { "f: yes, the last check found no obstacle": 1 },
        { "f: nothing": 1 }
      ]
    }],
    fired: {}
  },
  {
    name: "an outage of the source pages once, although the pods restart",
    phases: [
      BEFORE,
      ...listOutagePhases("source"),
      { ...continueOutage("source", 1), firing: ["OnceoverSourceDown"] },
      { ...continueOutage("source", 37), shows: showSourceDown(40) },
      ...RESTART.map((phase, n) => ({ ...phase, shows: showSourceDown(43 + n) })),
      { minutes: 40, pods: { c: readScrape("source down, restarted") }, shows: showSourceDown(84) },
      RECOVERY
    ],
    fired: { OnceoverSourceDown: 1 }
  },
  {
    name: "an outage of the target pages once, although the pods restart",
    phases: [
      BEFORE,
      ...listOutagePhases("target"),
      {
        ...continueOutage("target", 38),
        shows: showTargetDown(40, { "f: the records of the last": AT_RISK_WITHOUT_TARGET })
      },
      ...RESTART,
      {
        minutes: 40,
        pods: { c: readScrape("target down, restarted") },
        shows: showTargetDown(84, lastKnown(AT_RISK_WITHOUT_TARGET, 44))
      },
      RECOVERY
    ],
    fired: { OnceoverTargetDown: 1 }
  },
  {
    name: "a forced failover ends the page, and a restart does not bring it back",
    phases: [
      BEFORE,
      continueOutage("source", 10),
      { minutes: 20, pods: { a: readScrape("promoted") }, firing: ["OnceoverPrimaryUnprotected"] },
      ...RESTART,
      {
        minutes: 17,
        pods: { c: readScrape("promoted") },
        shows: [
          { "f is promoted, and has had no standby for": 40 * MINUTE },
          lastKnown(3, 51),
          { "f has failed over already": 1 },
          { "When east is back: onceover reverse FILE --dry-run": 1 }
        ]
      }
    ],
    fired: { OnceoverSourceDown: 1, OnceoverPrimaryUnprotected: 1 }
  },
  {
    name: "after reverse, an outage of the old primary is one of a target",
    phases: [
      { minutes: 20, pods: { a: readScrape("reversed") }, firing: [] },
      { minutes: 40, pods: { a: readScrape("reversed, east down") } },
      ...RESTART,
      {
        minutes: 77,
        pods: { c: readScrape("reversed, east down, restarted") },
        shows: [
          {
            "f.reverse: the target east has been down for": 120 * MINUTE,
            "f has had no topics to mirror for": 140 * MINUTE
          },
          {
            "f.reverse: last known, the records of": 0,
            "f.reverse: plus any written since that measurement, whose age is": 81 * MINUTE,
            "f: nothing, because it has had no topics for": 140 * MINUTE
          },
          { "f.reverse: no, the target cannot be used": 1, "f has no topics to fail over": 1 },
          { "f.reverse: restore east, and the mirror continues by itself": 1, "f: nothing": 1 }
        ]
      }
    ],
    fired: { OnceoverTargetDown: 1 }
  },
  {
    name: "what was never measured is shown as unknown",
    phases: [{
      minutes: 21,
      pods: { a: readScrape("source down, restarted") },
      shows: [
        { "f: the source east has been down for": 20 * MINUTE },
        { "f: unknown, and not measured in its present state of": 20 * MINUTE },
        { "f: unknown": 1 },
        DRY_RUN
      ]
    }],
    fired: { OnceoverSourceDown: 1 }
  },
  {
    name: "a problem from before the outage is still shown",
    phases: [
      {
        minutes: 10,
        pods: { a: NOT_READY },
        shows: [
          { "f has not been ready for": 9 * MINUTE },
          { "f: the records of the last": 0 },
          { "f: not ready": 1, "f: problem copies-deleted": 1 },
          { "onceover status FILE": 1 }
        ]
      },
      {
        ...continueOutage("source", 11),
        shows: [
          { "f: the source east has been down for": 10 * MINUTE },
          lastKnown(0, 11),
          { "f: only with --force, and it was not ready before the outage": 1 },
          DRY_RUN
        ]
      }
    ],
    fired: { OnceoverSourceDown: 1 }
  },
  {
    name: "a flow is not shown as healthy while another alert fires, or once its processes are gone",
    phases: [
      {
        minutes: 11,
        pods: { a: { ...HEALTHY, "onceover_mask_unmatched{flow=\"f\",transform=\"m\",topic=\"\"}": 1 } },
        shows: [
          { "OnceoverMaskUnmatched f": 10 * MINUTE },
          { "f: the records of the last": 3 },
          { "f: yes, the last check found no obstacle": 1 },
          { "onceover status FILE": 1 }
        ]
      },
      {
        minutes: 11,
        pods: {},
        shows: [
          { "f: no process has reported for": 10 * MINUTE, "OnceoverGone ": 10 * MINUTE },
          lastKnown(3, 11),
          { "f: unknown": 1 },
          { "onceover check FILE": 1 }
        ]
      }
    ],
    fired: { OnceoverMaskUnmatched: 1, OnceoverGone: 1 }
  },
  {
    name: "a short outage raises nothing",
    phases: [BEFORE, continueOutage("source", 1), RECOVERY],
    fired: {}
  },
  {
    name: "a process that alone cannot reach the source raises the symptoms",
    phases: [BEFORE, { minutes: 10, pods: { a: readScrape("source down"), b: HEALTHY } }],
    fired: { OnceoverBrokerUnreachable: 1, OnceoverLagUnknown: 1, OnceoverSyncStalled: 1 }
  },
  {
    name: "the target's symptoms are raised if it is not known to be down",
    phases: [BEFORE, { minutes: 20, pods: { a: omit("target down", /cluster_down/) } }],
    fired: {
      OnceoverBrokerUnreachable: 1,
      OnceoverCannotFailOver: 2,
      OnceoverControlTopicUnusable: 1,
      OnceoverLeaderMissing: 1,
      OnceoverStalled: 1
    }
  },
  {
    name: "a symptom that outlasts the outage raises its own alert",
    phases: [
      BEFORE,
      continueOutage("source", 10),
      { minutes: 15, pods: { a: change("healthy", { "onceover_flow_running{flow=\"f\"}": 0 }) } }
    ],
    fired: { OnceoverSourceDown: 1, OnceoverFlowNotRunning: 1 }
  },
  {
    name: "an outage of the source hides neither an unusable control topic nor another flow's symptom",
    phases: [BEFORE, {
      minutes: 11,
      pods: {
        a: change("source down", {
          "onceover_failover_findings{flow=\"f\",code=\"control-topic-unusable\",severity=\"problem\"}": 1,
          "onceover_failover_findings{flow=\"g\",code=\"lag-unknown\",severity=\"problem\"}": 1
        })
      }
    }],
    fired: { OnceoverSourceDown: 1, OnceoverControlTopicUnusable: 1, OnceoverLagUnknown: 1 }
  },
  {
    name: "a topic that the source hides stays a page through a restart",
    phases: [
      BEFORE,
      { minutes: 6, pods: { a: { ...HIDDEN, "onceover_blocked_partitions{flow=\"f\"}": 1 } } },
      ...RESTART,
      { minutes: 2, pods: { c: HIDDEN }, firing: ["OnceoverPartitionsBlocked"] },
      RECOVERY
    ],
    fired: { OnceoverPartitionsBlocked: 1 }
  },
  {
    name: "after reverse, a rejected login pages once",
    phases: [
      { minutes: 20, pods: { a: readScrape("reversed") } },
      {
        minutes: 40,
        pods: {
          a: {
            ...omit("reversed, east down", /cluster_down|broker_problems/),
            "onceover_broker_problems{flow=\"f\",cluster=\"east\",cause=\"login\"}": 3,
            "onceover_broker_problems{flow=\"f.reverse\",cluster=\"east\",cause=\"login\"}": 3
          }
        }
      }
    ],
    fired: { OnceoverLoginFails: 1, OnceoverControlTopicUnusable: 1 }
  },
  {
    name: "a rejected login pages once",
    phases: [BEFORE, {
      minutes: 40,
      pods: {
        a: {
          ...omit("source down", /cluster_down|broker_problems/),
          "onceover_broker_problems{flow=\"f\",cluster=\"east\",cause=\"login\"}": 3
        }
      }
    }, RECOVERY],
    fired: { OnceoverLoginFails: 1 }
  }
]
