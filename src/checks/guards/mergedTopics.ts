/** Warns where several source topics go to one target topic, which can follow only the configs that they agree on. */
import { Effect } from "effect"
import { mergeConfigs, makeConfigRules } from "../../topics/configs.ts"
import { sourcesByTarget } from "../../topics/destinations.ts"
import { ADVISORY, type Guard, NO_FINDINGS } from "./guard.ts"
import { aboutFlow, makeFinding } from "../../flow/findings/finding.ts"

const MAX_NAMES = 5

export const mergedTopics: Guard = {
  ...ADVISORY,
  task: "merged-topics",
  subject: "target topics with several source topics",
  run: Effect.fnUntraced(function*({ flow, sourceConfigs, topics }) {
    const merged = [...sourcesByTarget(topics)].filter(([, sources]) => sources.length > 1)
    if (merged.length === 0) return NO_FINDINGS
    const described = yield* sourceConfigs
    const { copies } = makeConfigRules(flow.control)
    const findings = merged.map(([target, sources]) => {
      const configs = sources.map((source) => described.get(source)).flatMap((one) =>
        one?.ok === true ? [one.settings] : []
      )
      const conflicting = mergeConfigs(configs).conflicting.filter((name) => copies(target, name)).toSorted()
      const names = sources.toSorted().slice(0, MAX_NAMES).join(", ") + (sources.length > MAX_NAMES ? ", ..." : "")
      const message =
        `topic ${target} on "${flow.target}" receives ${sources.length} source topics (${names}) and gets only the configs that they agree on, and at least their longest retention` +
        (conflicting.length === 0
          ? ""
          : `. They differ in ${conflicting.join(", ")}: set these on ${target} and list them in topic.settings.pinned`)
      return makeFinding("topics-merged", aboutFlow(flow.name), message)
    })
    return { findings }
  })
}
