import type { AdviceStatus } from "../../src/metrics/failoverStatus.ts"

/** What /status reports about a control task: one line for each message and its remedies. */
export const listReasons = (task?: { readonly reasonDetails: ReadonlyArray<AdviceStatus> }): ReadonlyArray<string> =>
  task?.reasonDetails.map(({ message, remedyLines }) => [message, ...remedyLines.map(({ text }) => text)].join(". ")) ??
    []
