import { assert, it } from "vitest"
import { OutageSymptoms } from "../../../../../src/checks/failover/readiness/outageSymptoms.ts"
import { aboutFlow, makeFinding } from "../../../../../src/flow/findings/finding.ts"

const report = (code, task: string, cause = {}) =>
  makeFinding(code, aboutFlow("flow"), task, { cause: { ...cause, task } })

it("marks only what has begun during the outage, and what that can explain", () => {
  const stored = report("sync-stalled", "stored")
  const earlier = [stored, report("sync-stalled", "earlier")]
  const symptoms = new OutageSymptoms([stored])
  assert.deepStrictEqual(symptoms.mark(earlier, null, 10), earlier)
  const later = [
    report("sync-stalled", "groups"),
    report("not-checked", "configs"),
    report("sync-stalled", "denied", { errorCode: 31 }),
    report("partition-stalled", "records"),
    report("group-ahead", "reset")
  ]
  const marked = symptoms.mark([...earlier, ...later], 20, 30).filter(({ cause }) => cause.followsOutage)
  assert.deepStrictEqual(marked.map(({ message }) => message), ["groups", "configs"])
})
