/** Reads the versions of source subjects, and caches their schemas. */
import { Effect } from "effect"
import { MAX_CONCURRENT_REQUESTS } from "./http.ts"
import type { Registry, RegistryCall, SchemaVersion } from "./registry.ts"

/** For more subjects than this, listing the registry's latest versions takes fewer requests than reading each. */
const FEW_SUBJECTS = 25

export class SourceCatalog {
  readonly #registry: Registry
  readonly #subjects = new Map<string, ReadonlyArray<SchemaVersion>>()

  constructor(registry: Registry) {
    this.#registry = registry
  }

  /** The result of the subject's last read. */
  cached(subject: string): ReadonlyArray<SchemaVersion> | undefined {
    return this.#subjects.get(subject)
  }

  /** The subject's current versions, in ascending order. */
  read(subject: string): RegistryCall<ReadonlyArray<SchemaVersion>> {
    return Effect.gen({ self: this }, function*() {
      const numbers = yield* this.#registry.versions(subject)
      const known = new Map(this.#subjects.get(subject)?.map((one) => [one.version, one]))
      // After a permanent delete, version numbers are reused for other schemas.
      const newest = known.get(numbers.findLast((version) => known.has(version)) ?? NaN)
      if (newest !== undefined && (yield* this.#registry.version(subject, newest.version))?.id !== newest.id) {
        known.clear()
      }
      const read = yield* Effect.forEach(
        numbers,
        (version) => known.has(version) ? Effect.succeed(known.get(version)) : this.#registry.version(subject, version),
        { concurrency: MAX_CONCURRENT_REQUESTS }
      )
      const versions = read.flatMap((one) => one ? [{ ...one, subject }] : [])
      this.#subjects.set(subject, versions)
      return versions
    })
  }

  /** The subjects whose cached versions may be outdated. Null if only reading each subject can determine that. */
  findChanged(subjects: ReadonlyArray<string>): Effect.Effect<ReadonlySet<string> | null> {
    if (subjects.length <= FEW_SUBJECTS) return Effect.succeed(null)
    // The listing is only a shortcut, and one unreadable schema can fail it.
    return Effect.map(Effect.orElseSucceed(this.#registry.latestVersions, () => null), (listing) => {
      if (listing === null) return null
      const latest = new Map(listing.map((one) => [one.subject, one]))
      return new Set(subjects.filter((subject) => {
        const [cached, now] = [this.#subjects.get(subject), latest.get(subject)]
        return cached === undefined ||
          (now !== undefined && !cached.some(({ id, version }) => id === now.id && version === now.version))
      }))
    })
  }
}
