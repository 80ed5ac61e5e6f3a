/** What a user of each hosted service gets. The table "Hosted services" in docs/reference/guarantees.md says the same. */
import { assert, beforeAll, it } from "vitest"
import { assertFields } from "../kit/assertFields.ts"
import type { MoveOutcome, Role } from "./move.ts"
import { assertAgrees, runPlan } from "./runPlan.ts"
import { SERVICES } from "../drill/site/services.ts"

type Expected = Omit<MoveOutcome, "init" | "transcript"> & {
  /** Every warning of `init`, apart from the one about client libraries. */
  readonly warnings?: ReadonlyArray<RegExp>
}

const FULL_MOVE: Expected = {
  mode: "share",
  checkCode: 0,
  guarantee: "exactly-once",
  isCopied: true,
  stops: [],
  promoteCode: 0,
  isGroupMoved: true,
  hasAccess: true
}

const IAM_DECIDES = /IAM decides who may use the copies/
const WRITABLE_STANDBY = /applications will be able to write to the standby/
const NO_REVERSE = /reverse will refuse/

/** Each row has what differs from a full move. */
const MOVES: ReadonlyArray<readonly [name: string, Role, Expected]> = [
  ["msk-scram", "target", { stops: ["access-lost"] }],
  ["msk-scram", "source", { mode: "consumer" }],
  ["msk-iam", "target", { hasAccess: null, warnings: [IAM_DECIDES] }],
  ["msk-iam", "source", { mode: "consumer", warnings: [WRITABLE_STANDBY] }],
  ["msk-serverless", "target", { hasAccess: null, warnings: [/lacks DeleteRecords/, IAM_DECIDES] }],
  ["msk-serverless", "source", { mode: "consumer", stops: ["clients-unknown"] }],
  ["confluent-cloud", "target", {}],
  ["confluent-cloud", "source", { mode: "consumer", stops: ["access-narrowed"] }],
  ["aiven", "target", { stops: ["access-lost"], warnings: [/does not let Kafka clients change ACLs/] }],
  ["aiven", "source", { warnings: [WRITABLE_STANDBY] }],
  ["redpanda", "target", {}],
  ["redpanda", "source", { mode: "consumer" }],
  ["event-hubs", "target", {
    mode: "consumer",
    guarantee: "at-least-once",
    stops: ["step-failed"],
    promoteCode: 1,
    isGroupMoved: false,
    hasAccess: null,
    warnings: [/would run at-least-once.*does not support transactions/, /promote will not work/, NO_REVERSE]
  }],
  ["event-hubs", "source", { mode: "consumer", stops: ["clients-unknown"], warnings: [NO_REVERSE] }],
  // The ledger would lose its entries. Only the running flow can find that out, and it must not claim exactly-once.
  ["hidden-retention-cap", "target", {
    guarantee: "at-least-once",
    stops: ["internal-topic-unsafe"],
    promoteCode: 1,
    hasAccess: false
  }]
]

let outcomes: ReadonlyArray<MoveOutcome & { readonly name: string; readonly role: Role }>

beforeAll(async () => {
  const { code, err, out } = await runPlan("--move", [...new Set(MOVES.map(([name]) => name))].join())
  assert.strictEqual(code, 0, out + err)
  outcomes = out.trim().split("\n").map((line) => JSON.parse(line))
})

it.for(MOVES)("%s as the %s", ([name, role, { warnings = [], ...expected }]) => {
  const outcome = outcomes.find((one) => one.name === name && one.role === role)!
  assertFields(outcome, { ...FULL_MOVE, ...expected })
  const printed = outcome.init.split("Warning: ").slice(1).filter((warning) => !warning.includes("--offsets equal"))
  assert.lengthOf(printed, warnings.length, outcome.init)
  for (const [n, warning] of warnings.entries()) assert.match(printed[n]!, warning)
})

it.for(Object.entries(SERVICES))("%s has sources, and a row for each role", ([name, { sources = [] }]) => {
  assert.isNotEmpty(sources)
  assert.deepStrictEqual(MOVES.filter(([one]) => one === name).map(([, role]) => role), ["target", "source"])
})

it("a minimal file mirrors to a service whose ACLs are read-only, although it copies none", () =>
  assertAgrees("1 cases", "--case", "open-target", "--target", "aiven"))
