import { assert, it } from "vitest"
import { CATALOG, FINDING_CODES } from "../../../../src/catalog/catalog.ts"
import { ACCEPTED_SUBJECTS, whyNotAcceptable } from "../../../../src/config/acceptedFindings.ts"
import { judgeForFlow, judgeForPromote } from "../../../../src/checks/failover/readiness.ts"
import { recallFindings, toFailoverStatus } from "../../../../src/checks/failover/readiness/readinessVerdict.ts"
import { offerAcceptance } from "../../../../src/flow/findings/exits.ts"
import { aboutGroup, aboutTopic, makeFinding } from "../../../../src/flow/findings/finding.ts"
import { groupFindings, makeHeadline, mergeRemedies } from "../../../../src/flow/findings/grouping.ts"
import { mustStop } from "../../../../src/flow/findings/policy.ts"

const judge = (findings, acceptedFindings: ReadonlyArray<string> = []) =>
  judgeForFlow({ control: { isFailoverStrict: true, acceptedFindings } }, findings)
    .map((finding) => offerAcceptance("a.yaml", finding))

it("has a short headline and a remedy for each alarm, also for one that is only remembered", () => {
  const codes = FINDING_CODES.filter((code) =>
    !["run", "running"].includes(CATALOG[code].kind) && !CATALOG[code].isOnlyInCommands
  )
  const findings = judge(codes.map((code) => makeFinding(code, aboutTopic("orders"), "")))
  const verdict = { checkedAtMs: 0, groupsSyncedAtMs: null, findings }
  const remembered = toFailoverStatus({ ...verdict, findings: recallFindings(verdict) }, 0).findings
  for (const finding of [...findings, ...remembered].filter(({ outcome }) => outcome === "stops")) {
    assert.isNotEmpty(finding.remedies, finding.code)
    assert.isAtMost(makeHeadline([finding], { source: "east", target: "west" }).length, 80, finding.code)
  }
})

it.each(FINDING_CODES.filter((code) => CATALOG[code].acceptableIf))(
  "the printed entries end %s, but only for their subjects",
  (code) => {
    const findings = ["User:a", "User:$&", "User:c"].map((name) =>
      makeFinding(code, { kind: ACCEPTED_SUBJECTS.get(code), name }, "")
    )
    const { text } = groupFindings(judge(findings.slice(0, 2))).flatMap(mergeRemedies).at(-1)
    const entries = /^If this was intended.* add (.*) to failover.accept/.exec(text)[1].split(", ")
    assert.deepStrictEqual(entries.map(whyNotAcceptable), [null, null])
    const stopping = judge(findings, entries).filter(({ outcome }) => outcome === "stops")
    assert.deepStrictEqual(stopping.map(({ subject }) => subject.name), ["User:c"])
  }
)

it.each(["group-ahead", "group-not-ready"])(
  "does not offer to accept %s, after which a reset group would skip records",
  (code) => {
    assert.notInclude(JSON.stringify(judge([makeFinding(code, aboutGroup("app"), "")])), "failover.accept")
  }
)

it.each([
  "access-too-wide",
  "copy-unprotected",
  "clients-unknown"
])("%s leaves a strict flow ready, but stops promote without --allow", (code) => {
  const findings = judge([makeFinding(code, aboutTopic("orders"), "")])
  assert.strictEqual(findings[0].outcome, "reported")
  assert.isTrue(mustStop({ isStrict: true, allowed: [] }, findings))
  assert.isFalse(mustStop({ isStrict: true, allowed: [code] }, findings))
  assert.isFalse(mustStop({ isStrict: false, allowed: [] }, findings))
  assert.strictEqual(judgeForPromote({ control: { isFailoverStrict: true } }, findings)[0].outcome, "stops")
})
