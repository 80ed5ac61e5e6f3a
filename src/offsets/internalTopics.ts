/** The topics in which a flow keeps its state on the target. */
import { controlTopicName } from "../flow/control/controlLog.ts"
import { historyTopicName } from "./historyTopic.ts"
import { offsetsTopicName } from "./offsetsTopic.ts"
import { ledgerTopicName } from "../txn/ledger/ledgerTopic.ts"

/** In the order of their deletion. The control topic is last, because its pause keeps a failed-over flow from running again. */
export const listInternalTopics = (flow: string): ReadonlyArray<string> =>
  [historyTopicName, offsetsTopicName, ledgerTopicName, controlTopicName].map((nameOf) => nameOf(flow))
