/** When each of the leader's periodic tasks, and the sync of each group, last succeeded. Times are on this process's clock. */
import type { GroupSyncState } from "../../metrics/flowMetrics.ts"
import type { Finding } from "../findings/finding.ts"

export const GROUPS_TASK = "groups"
export const CONFIGS_TASK = "settings"
export const ACLS_TASK = "acls"

/** A result is out of date after this many intervals of its task, plus the time that a slow pass may take. */
const MAX_INTERVALS = 3
const SLOW_PASS_MS = 30_000

export class SuccessAge {
  readonly #firstTriedAtMs: number
  readonly maxAgeMs: number
  /** When the last successful pass began, because it may have missed any later change. */
  succeededAtMs: number | null = null

  constructor(firstTriedAtMs: number, maxAgeMs: number) {
    this.#firstTriedAtMs = firstTriedAtMs
    this.maxAgeMs = maxAgeMs
  }

  get sinceMs(): number {
    return this.succeededAtMs ?? this.#firstTriedAtMs
  }

  isOverdue(wallMs: number): boolean {
    return wallMs - this.sinceMs > this.maxAgeMs
  }
}

export class TaskAge extends SuccessAge {
  passStartedAtMs = this.sinceMs
  /** Why the last pass did not succeed, or null. */
  failure: Finding | null = null

  describeOverdue(): string {
    return `no pass has succeeded since ${new Date(this.sinceMs).toISOString()}: ${
      this.failure?.message ?? "the current pass is still waiting for a response"
    }`
  }
}

export class TaskAges {
  /** The tasks that this process runs now. */
  readonly tasks = new Map<string, TaskAge>()
  groups: ReadonlyMap<string, SuccessAge> = new Map()
  /** When each held group was last synced, if that is known. Its passes succeed, but its offset on the target gets older. */
  #heldSinceMs: ReadonlyMap<string, number | null> = new Map()

  add(task: string, intervalMs: number, wallMs: number): TaskAge {
    const age = new TaskAge(wallMs, MAX_INTERVALS * intervalMs + SLOW_PASS_MS)
    this.tasks.set(task, age)
    return age
  }

  remove(task: string): void {
    this.tasks.delete(task)
    if (task !== GROUPS_TASK) return
    this.groups = new Map()
    this.#heldSinceMs = new Map()
  }

  /** Call at the end of a pass of group sync. */
  recordGroups(groups: ReadonlyArray<GroupSyncState>): void {
    const task = this.tasks.get(GROUPS_TASK)
    if (task === undefined) return
    const findLastSync = (group: string): number | null =>
      (this.#heldSinceMs.has(group) ? this.#heldSinceMs.get(group) : this.groups.get(group)?.succeededAtMs) ?? null
    this.#heldSinceMs = new Map(groups.filter(({ isHeld }) => isHeld).map(({ group }) => [group, findLastSync(group)]))
    this.groups = new Map(groups.map(({ group, partitions }) => {
      const age = this.groups.get(group) ?? new SuccessAge(task.passStartedAtMs, task.maxAgeMs)
      if (!partitions.has("failed") && !partitions.has("unmapped")) age.succeededAtMs = task.passStartedAtMs
      return [group, age]
    }))
  }

  /** Every group was synced at this time or later. Null if that is unknown. */
  get groupsSyncedAtMs(): number | null {
    const ages = [this.tasks.get(GROUPS_TASK), ...this.groups.values()]
    const times = [...ages.map((age) => age?.succeededAtMs ?? null), ...this.#heldSinceMs.values()]
    return times.every((time) => time !== null) ? times.reduce((a, b) => Math.min(a, b)) : null
  }
}
