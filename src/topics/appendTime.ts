/**
 * A topic with LogAppendTime needs that config where its producers write, and CreateTime where the flow does, because a broker
 * would overwrite the timestamps of the copies. So the config sync leaves it out, and the config moves with the clients. Pure.
 */
import type { ControlSettings } from "../config/controlSettings.ts"
import type { ConfigPair } from "./configBaseline.ts"
import { APPEND_TIME, CREATE_TIME, makeConfigRules } from "./configs.ts"

/** Returns a test for a target topic to which `promote` gives LogAppendTime. `pair`: the config on both clusters. */
export const makeAppendTimeRule = (control: ControlSettings) => {
  const { choosesTimestampType } = makeConfigRules(control)
  return (targetTopic: string, pair: ConfigPair | null | undefined): boolean =>
    control.syncSettings && pair?.source.value === APPEND_TIME && pair.target.value === CREATE_TIME &&
    choosesTimestampType(targetTopic)
}
