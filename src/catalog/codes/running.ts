/** The conditions of a running flow, which its status reports. No command waits for them, and the failover check stores none. */
import type { FindingDefinitions } from "../definition.ts"
import { RUNNING } from "../kinds.ts"

export const RUNNING_FINDINGS = {
  "flow-failed": {
    ...RUNNING,
    severity: "problem",
    follows: [],
    precedence: 5,
    headline: () => "the flow has failed",
    about: "The flow has stopped at an error that a retry cannot end. The message gives the error and its remedy."
  },
  "flow-not-running": {
    ...RUNNING,
    severity: "problem",
    explains: ["lag-unknown", "control-topic-unusable", "processes-unknown"],
    precedence: 5,
    headline: ({ state }) => `the flow ${state === "stopped" ? "has" : "is"} ${state}`,
    about:
      "The flow is retrying, or is slow to start or stop, which is only a risk. Fix the cause that the message gives, and it continues by itself."
  },
  "flow-blocked": {
    ...RUNNING,
    severity: "problem",
    blocks: "flow",
    stallsTopic: true,
    groupedBy: "reporter",
    precedence: 4,
    explains: ["target-topic-missing"],
    headline: ({ names, process }) => `the flow is blocked in ${process}${names}`,
    about: "A process cannot mirror some or all topics. The message says what it waits for. It keeps trying."
  },
  "partition-blocked": {
    ...RUNNING,
    severity: "problem",
    blocks: "partition",
    stallsTopic: true,
    groupedBy: "error",
    precedence: 3,
    explains: ["lag-unknown", "offsets-unequal"],
    headline: ({ countAs, names }) => `${countAs("partition is", "partitions are")} blocked${names}`,
    about:
      "The flow cannot mirror the next record of a partition, and continues in the others. The message gives the offset, the error and its remedy."
  },
  "records-failing": {
    ...RUNNING,
    severity: "problem",
    follows: [],
    precedence: 2,
    headline: ({ names }) => `records are being left out${names}`,
    about: "Records of a topic keep being dead-lettered or skipped. Fix the error that the log gives."
  },
  "transform-broken": {
    ...RUNNING,
    severity: "problem",
    follows: [],
    explains: ["records-failing"],
    precedence: 4,
    headline: ({ process }) => `a transform fails on every record in ${process}`,
    about:
      "A transform has failed on three records, and has never succeeded since the process loaded it. The process is not ready, which stops a rolling update. Roll the change back, or correct the transform. The process stays ready if the transform now also fails in a process where it has worked, or fails temporarily in every process."
  },
  "topic-paused": {
    ...RUNNING,
    severity: "risk",
    follows: [],
    stallsTopic: true,
    precedence: 1,
    headline: ({ countAs, names }) => `${countAs("topic is", "topics are")} paused${names}`,
    about: "Nothing is mirrored from a topic until you run `resume`."
  },
  "reload-rejected": {
    ...RUNNING,
    severity: "risk",
    follows: [],
    headline: () => "the changed file was rejected, and the previous configuration keeps running",
    about:
      "The process got SIGHUP, and could not apply its file. None of the changes is active, and a restart may fail. Correct the file or undo the change, and send SIGHUP again. Only the status of that process shows this."
  },
  "flow-lagging": {
    ...RUNNING,
    severity: "risk",
    stallsTopic: true,
    precedence: 1,
    headline: ({ names }) => `the flow is more than a minute behind${names}`,
    about:
      "The oldest waiting record is over a minute old. If the lag does not shrink, [tune the flow](../guides/troubleshooting.md#tuning)."
  },
  "source-transaction-open": {
    ...RUNNING,
    severity: "risk",
    follows: [],
    headline: ({ names, source }) => `a transaction stays open on "${source}"${names}`,
    about:
      "The flow waits at an open transaction on the source. Check its producer, or abort it with `kafka-transactions.sh`. If the transaction is onceover's own, see the log instead."
  },
  "padding-pending": {
    ...RUNNING,
    severity: "risk",
    headline: ({ target }) => `the flow is padding partitions on "${target}"`,
    about: "With `offsets: equal`, a partition's records wait until its padding is written. That ends by itself."
  },
  "broker-unusable": {
    ...RUNNING,
    severity: "problem",
    about:
      "Brokers of a cluster cannot be used. They are unreachable or silent, or reject the login. Check them, the network and the credentials. The flow continues by itself. While the other brokers do all the work, it is only a risk."
  },
  "target-cluster-changed": {
    ...RUNNING,
    severity: "problem",
    about:
      "Another cluster responds at the target's addresses. Correct `bootstrap.servers`, or follow the remedy for a replaced cluster."
  },
  "site-offline": {
    ...RUNNING,
    severity: "risk",
    about: "No broker of a site responds. Its flows continue by themselves when it returns."
  },
  "processes-unknown": {
    ...RUNNING,
    severity: "risk",
    follows: ["target"],
    headline: () => "the state of the flow's other processes is unknown",
    about:
      "This process cannot read what the others report. Read the status of each, and check its connection to the target."
  },
  "task-failed": {
    ...RUNNING,
    severity: "risk",
    groupedBy: "reporter",
    headline: ({ names, reporter }) => `the task "${reporter}" has a problem${names}`,
    about:
      "A background task has failed, or has left work undone. Fix the cause that the message gives. The task repeats by itself."
  },
  "task-note": {
    ...RUNNING,
    severity: "note",
    about: "A background task reports something that needs no action."
  },
  "acl-dry-run": {
    ...RUNNING,
    severity: "note",
    about: "The ACL sync is in a dry run, and would make this change."
  },
  "broker-limit": {
    ...RUNNING,
    severity: "note",
    about:
      "A quota or a limit on the size of requests slows the flow. The message says what to raise. The flow adapts to the limit by itself. Its estimate of a quota assumes Kafka's default `quota.window.*` configs."
  }
} as const satisfies FindingDefinitions
