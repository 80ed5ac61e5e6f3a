/** No plan, stopped after any single ACL, allows what the source denies or opens a resource of the target. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import * as fc from "fast-check"
import {
  type Acl,
  dedupeAcls,
  describeAcl,
  GROUP_RESOURCE,
  isOnTopics,
  toLiteral,
  WRITE
} from "../../../../src/sync/acls/acl.ts"
import { type AclFacts, planAcls } from "../../../../src/sync/acls/aclPlan.ts"
import { AclIndex } from "../../../../src/sync/acls/authorizer.ts"
import { NO_ACTIVITY } from "../../../../src/sync/acls/targetActivity.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { parseAcl } from "../../../kit/embedded/acls.ts"
import { loadFlow, PlannedTarget, withIds } from "./plannedTarget.ts"

const MIRRORED = ["a", "ab", "b"]
/** As a topic and as a group. */
const TARGETS_OWN = ["bx", "__onceover_control_f"]
const FUTURE = "abc"

const anyAcls = fc.array(
  fc.tuple(
    fc.constantFrom("ALLOW", "ALLOW", "DENY"),
    fc.constantFrom("u", "u", "v", "*"),
    fc.constantFrom("ALL", "READ", "WRITE", "DESCRIBE"),
    fc.constantFrom("topic", "topic", "group"),
    fc.constantFrom("*", "a*", "ab*", "b*", "_*", ...MIRRORED, "bx", FUTURE),
    fc.constantFrom("*", "*", "*", "*", "10.0.0.1", "10.0.0.0/24")
  ).map((words) => words.join(" ")),
  { minLength: 3, maxLength: 9 }
)

const REQUESTS = ["u", "v", "w"].flatMap((user) =>
  ["READ topic", "WRITE topic", "DESCRIBE topic", "DELETE topic", "READ group", "DESCRIBE group"].flatMap((what) =>
    [...MIRRORED, ...TARGETS_OWN, FUTURE].flatMap((name) =>
      ["10.0.0.1", "10.0.1.1"].map((host) => parseAcl(`ALLOW ${user} ${what} ${name} ${host}`))
    )
  )
)

const listAllowed = (acls: Iterable<Acl>, mapping: ReadonlyMap<string, string> = new Map()): ReadonlySet<Acl> => {
  const index = new AclIndex(acls)
  return new Set(
    REQUESTS.filter((one) => index.allows({ ...one, principal: mapping.get(one.principal) ?? one.principal }))
  )
}

const checkPass = (
  base: Pick<AclFacts, "config" | "flow" | "naming">,
  target: PlannedTarget,
  source: ReadonlyArray<Acl>
): void => {
  const { isStandbyReadOnly, principalMapping } = base.flow.control
  const makePlan = () =>
    planAcls({
      ...base,
      topics: MIRRORED.map((name) => ({ source: name, target: name })),
      records: target.records,
      source: { acls: source, inherited: [] },
      maySourceBeOpen: false,
      activity: NO_ACTIVITY,
      target: {
        acls: [...target.acls.values()],
        topics: withIds([...MIRRORED, ...TARGETS_OWN]),
        sourceNames: MIRRORED.map((name) => toLiteral(GROUP_RESOURCE, name)),
        targetNames: [toLiteral(GROUP_RESOURCE, "bx")],
        mayBeOpen: false,
        dialect: { hasRanges: true, hasTwoPhaseCommit: true }
      }
    })
  const plan = makePlan()
  const [before, onSource] = [listAllowed(target.acls.values(), principalMapping), listAllowed(source)]
  const blocked = isStandbyReadOnly
    ? MIRRORED.filter((name) => plan.unblockable.every(({ topic }) => topic !== name))
    : []
  const isBlocked = (one: Acl): boolean =>
    isOnTopics(one) && one.operation === WRITE && blocked.includes(one.resourceName)
  const isRight = (one: Acl): boolean => onSource.has(one) && !TARGETS_OWN.includes(one.resourceName) && !isBlocked(one)
  for (const step of plan.steps) {
    for (const acl of step.acls) {
      target.apply(step, acl)
      const gained = listAllowed(target.acls.values(), principalMapping).difference(before)
      assert.deepStrictEqual(
        [...gained].filter((one) => !isRight(one)).map(describeAcl),
        [],
        `after ${step.action} ${describeAcl(acl)}`
      )
    }
  }
  for (const [key] of plan.obsolete) target.records.delete(key)
  assert.deepStrictEqual(makePlan().steps, [], "a second pass changes nothing")
  if (plan.inputs.full === null || plan.copies.excessive.length > 0) return
  const after = listAllowed(target.acls.values(), principalMapping)
  assert.deepStrictEqual([...after].filter((one) => !isRight(one)).map(describeAcl), [], "revoked")
  const withheld = new AclIndex(plan.copies.withheld.map(({ acl }) => acl))
  const lost = REQUESTS.filter((one) => isRight(one) && !after.has(one) && withheld.listCovering(one).length === 0)
  const users = new Set(
    [...onSource].filter((one) => isOnTopics(one) && MIRRORED.includes(one.resourceName)).map(({ principal }) =>
      principal
    )
  )
  assert.deepStrictEqual(
    lost.filter(({ principal }) => users.has(principal)).map(describeAcl),
    [],
    "lost without a message"
  )
}

it.effect.each<Plain>([
  {},
  { "sync.topic.acls.strict": true, "producer.override.security.protocol": "SSL" },
  { "sync.acls": "all", "standby.read.only": true },
  { "sync.acls": "all", "producer.override.security.protocol": "SSL" },
  { "sync.acls": "all", "acls.principal.mapping": { "User:u": "User:v", "User:v": "User:u" } }
])("the target never allows more than the source, with %j", (settings) =>
  Effect.gen(function*() {
    const base = yield* loadFlow(settings)
    const property = fc.property(anyAcls, anyAcls, (first, added) => {
      const target = new PlannedTarget()
      const second = [...first.filter((_, n) => n % 2 === 0), ...added]
      for (const source of [first, second]) checkPass(base, target, dedupeAcls(source.map(parseAcl)))
    })
    yield* Effect.promise(() => fc.assert(property, { seed: 20261227, numRuns: 150 }))
  }))
