/**
 * A topic with LogAppendTime needs that config where its producers write, and CreateTime where the flow does, because a broker
 * would overwrite the timestamps of the copies. So the config sync leaves it out, and the config moves with the clients. Pure.
 */
import type { ControlSettings } from "../config/controlSettings.ts"
import type { ConfigPair } from "./configBaseline.ts"
import { makeConfigRules } from "./configs.ts"

export const TIMESTAMP_TYPE = "message.timestamp.type"
export const APPEND_TIME = "LogAppendTime"
export const CREATE_TIME = "CreateTime"

/** Returns a test for a target topic whose timestamp type the file neither syncs nor pins. */
export const makeUnchosenTypeFilter = (control: ControlSettings) => {
  const { copies: isSynced } = makeConfigRules(control)
  const { copies: isUnpinned } = makeConfigRules({ ...control, settingsExclude: [] })
  return (targetTopic: string): boolean =>
    isUnpinned(targetTopic, TIMESTAMP_TYPE) && !isSynced(targetTopic, TIMESTAMP_TYPE)
}

/** Returns a test for a target topic to which `promote` gives LogAppendTime. `pair`: the config on both clusters. */
export const makeAppendTimeRule = (control: ControlSettings) => {
  const isUnchosen = makeUnchosenTypeFilter(control)
  return (targetTopic: string, pair: ConfigPair | null | undefined): boolean =>
    control.syncSettings && pair?.source.value === APPEND_TIME && pair.target.value === CREATE_TIME &&
    isUnchosen(targetTopic)
}
