/** The kinds of findings. A definition starts with one of them, and then states what the kind leaves open or gets wrong. */

const LASTING = { isForFailover: false, clearedBy: "remedy" } as const

/** A state of the clusters. The service remembers it through an outage, and a forced promotion repeats it. */
export const STATE = { ...LASTING, kind: "state", follows: [] } as const

/** A state that matters only to applications that move. */
export const APPLICATION = { ...STATE, isForFailover: true } as const

/** A reason why the flow cannot run, or not well. `run` and `check` report it, and neither takes `--allow`. */
export const RUN = { ...STATE, kind: "run", accept: { flag: false, file: false } } as const

/** A topic's copy is damaged, or may be. The finding gets the steps that replace the copy. */
export const DAMAGE = { ...STATE, kind: "damage" } as const

/** The standby has records that the primary does not. This kind stops `retire`. */
export const STRANDED = { ...STATE, kind: "stranded" } as const

/** A topic or group was deleted. The service merges these findings, and lets the notes among them expire. */
export const DELETION = { ...STATE, kind: "deletion" } as const

/** A client still uses the old primary. `promote --wait` waits until it has stopped. */
export const ACTIVE_CLIENT = { ...STATE, kind: "active-client", clearedBy: "stopping" } as const

/** A check could not read something. If the number of these grows, an outage may have begun, so the earlier findings are kept. */
export const UNREAD = { ...LASTING, kind: "unread" } as const

/** A step of a command or of a check has failed. Only this kind stops `promote --force`. */
export const FAILURE = { ...LASTING, kind: "failure" } as const

/** A fault of the running service. It ends with its cause, so the service does not remember it. */
export const SERVICE = { ...LASTING, kind: "service" } as const

/** A fault of the running service that says what the target lacks, so a forced promotion repeats it. */
export const STALL = { ...LASTING, kind: "stall" } as const

/** A condition of a running flow that only its status reports. Unless the definition says otherwise, any outage can cause it. */
export const RUNNING = { ...RUN, kind: "running", follows: ["source", "target"] } as const
