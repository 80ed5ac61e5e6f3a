/** Copies versions in the order that a registry needs: references first, and a subject's versions in ascending order. */
import { Effect, Semaphore } from "effect"
import type { SubjectCatalog } from "./catalog.ts"
import type { RegistryPair } from "./equivalence.ts"
import { orIfRejected, type RegistryCall, type SchemaReference, type SchemaVersion } from "./registry.ts"
import type { RouteSubject } from "./subjects.ts"
import { reject, toTargetVersion, type TargetVersion, type VersionCopy, type VersionWriter } from "./writers.ts"

export interface VersionCopierOptions extends RegistryPair {
  readonly catalog: SubjectCatalog
  readonly route: RouteSubject
  readonly writer: VersionWriter
  readonly isReverseFlow: boolean
  /** If true, a version that the target lacks is not written, and the result for it is null. */
  readonly readOnly: boolean
  /** Called for each version that was written or, if read-only, that is missing. */
  readonly onCopy: (copy: VersionCopy) => RegistryCall<unknown>
}

interface TargetSubject {
  /** Held for one version, never while copying another subject, so references cannot deadlock. */
  readonly lock: Semaphore.Semaphore
  /** By `keyOf`. */
  readonly copies: Map<string, TargetVersion & { readonly copy: VersionCopy }>
  /** The target's versions that this process wrote although the source had deleted them. */
  readonly revived: Set<number>
  /** The target's versions that this process has deleted in order to register them again. */
  readonly moving: Set<number>
}

const keyOf = ({ id, subject, version }: SchemaVersion): string => `${id} ${version} ${subject}`

/** `path`: the versions that wait for this one. */
type Copy = (
  original: SchemaVersion,
  subject: string,
  path?: ReadonlyArray<string>
) => RegistryCall<TargetVersion | null>

export const makeVersionCopier = (
  { catalog, isReverseFlow, onCopy, readOnly, route, source, target, writer }: VersionCopierOptions
) => {
  const subjects = new Map<string, TargetSubject>()

  const stateOf = (subject: string): TargetSubject => {
    const state = subjects.get(subject) ??
      { lock: Semaphore.makeUnsafe(1), copies: new Map(), revived: new Set(), moving: new Set() }
    subjects.set(subject, state)
    return state
  }

  const isCopied = (original: SchemaVersion, subject: string): boolean =>
    subjects.get(subject)?.copies.has(keyOf(original)) === true

  /** Forgets the copies in subjects that the target no longer has, so that they are written again. */
  const retain = (onTarget: ReadonlySet<string>): void => {
    for (const [subject, { copies }] of subjects) if (!onTarget.has(subject)) copies.clear()
  }

  /** Copies a version into `subject`, after the earlier ones. */
  const copyAfterEarlier: Copy = Effect.fnUntraced(function*(original, subject, path = []) {
    const earlier = readOnly || isCopied(original, subject) ? [] : catalog.cached(original.subject) ?? []
    for (const version of earlier) {
      if (version.version >= original.version || path.includes(keyOf(version))) continue
      // A version that the target rejects affects only the records that use it.
      yield* orIfRejected(copyOne(version, subject, path), null)
    }
    return yield* copyOne(original, subject, path)
  })

  /** Copies a version and what it references. */
  const copyOne: Copy = Effect.fnUntraced(function*(original, subject, path = []) {
    const { copies, lock, revived } = stateOf(subject)
    const key = keyOf(original)
    const known = copies.get(key)
    if (known !== undefined) return toTargetVersion(known)
    if (path.includes(key)) {
      return yield* reject(`version ${original.version} of ${original.subject} references itself`)
    }
    const resolved = yield* Effect.forEach(original.references, (one) => copyReference(one, [...path, key]))
    const references = resolved.filter((one) => one !== null)
    const copy = { original, subject, definition: { ...original, references } }
    return yield* lock.withPermit(Effect.gen(function*() {
      let found: TargetVersion | null = copies.get(key) ?? (yield* writer.find(copy))
      if (found === null) {
        if (!readOnly) found = yield* writer.write(copy)
        if (found !== null && original.isDeleted) revived.add(found.version)
        yield* onCopy(copy)
      }
      if (found !== null) copies.set(key, { ...found, copy })
      return found
    }))
  })

  /** Whether these versions of a target subject are all copies. One may be of a version that the source has since erased. */
  const areCopies = Effect.fnUntraced(
    function*(subject: string, versions: ReadonlyArray<number>, of: ReadonlyArray<TargetVersion>) {
      for (const version of versions.filter((n) => !of.some((one) => one.version === n))) {
        const stored = yield* target.version(subject, version)
        if (!of.some(({ id }) => id === stored?.id)) return false
      }
      return true
    }
  )

  /**
   * Makes the copy of the source's latest version the latest, in a subject without versions of its own. It soft-deletes the
   * copies of deleted versions that hide it, or that this process wrote. Other versions may be in use on the target. Their
   * ids stay readable.
   */
  const copyDeletions = (sourceSubject: string, subject: string, isAllowed = () => true): RegistryCall<void> => {
    const { copies, lock, moving, revived } = stateOf(subject)
    const registerAgain = Effect.fnUntraced(
      function*({ copy, version }: TargetVersion & { readonly copy: VersionCopy }) {
        const written = yield* writer.write(copy)
        for (const [key, old] of copies) if (old.version === version) copies.set(key, { ...written, copy: old.copy })
        moving.delete(version)
      }
    )
    return lock.withPermit(Effect.gen(function*() {
      const originals = catalog.cached(sourceSubject) ?? []
      const listCopies = (some: ReadonlyArray<SchemaVersion>) => some.flatMap((one) => copies.get(keyOf(one)) ?? [])
      const kept = originals.filter(({ isDeleted }) => !isDeleted)
      const live = yield* target.versions(subject, "live")
      const isOnlyCopies = yield* areCopies(subject, live, listCopies(originals))
      // The source can register a deleted schema again, and its copy is then a deleted version. In a reverse flow,
      // such a version is rather one whose deletion was never copied.
      for (const one of listCopies(kept).filter(({ version }) => !live.includes(version))) {
        if ((!isReverseFlow || moving.has(one.version)) && isAllowed()) yield* registerAgain(one)
      }
      const keptCopies = listCopies(kept)
      const numbers = keptCopies.map(({ version }) => version)
      const last = isOnlyCopies && keptCopies.length === kept.length ? keptCopies.at(-1) : undefined
      const highest = last === undefined ? Infinity : Math.max(...numbers)
      const unwanted = live.filter((n) => (n > highest || revived.has(n)) && !numbers.includes(n))
      // A registry gives a schema a new version only if its old one is deleted.
      const overtaken = last !== undefined && last.version < highest && live.includes(last.version) ? [last] : []
      const deletions = [...unwanted, ...overtaken.map(({ version }) => version)]
      // Apicurio 2, which has no modes, would delete the schema permanently.
      if (deletions.length > 0 && (yield* target.mode(null)) === null) {
        return yield* reject(
          `${subject} in ${target.name} keeps version ${deletions.join(", ")}, which the source has deleted, because ` +
            "that registry may have no soft deletes; do not use use.latest.version with that subject"
        )
      }
      for (const version of unwanted) if (isAllowed()) yield* target.softDelete(subject, version)
      for (const one of isAllowed() ? overtaken : []) {
        moving.add(one.version)
        yield* Effect.andThen(target.softDelete(subject, one.version), registerAgain(one))
      }
      if (isAllowed()) revived.clear()
    }))
  }

  const copyReference = Effect.fnUntraced(function*(reference: SchemaReference, path: ReadonlyArray<string>) {
    const [subject] = route(reference.subject).targets
    // Not from the catalog, because the subject may have been deleted and recreated.
    const original = yield* source.version(reference.subject, reference.version)
    if (original === null) {
      return yield* reject(
        `the source has no version ${reference.version} of ${reference.subject}, which is referenced`
      )
    }
    if (!readOnly && !isCopied(original, subject)) yield* catalog.read(reference.subject)
    const copy = yield* copyAfterEarlier(original, subject, path)
    return copy && { name: reference.name, subject, version: copy.version }
  })

  return { isCopied, retain, copy: copyAfterEarlier, copyOne, copyDeletions }
}

export type VersionCopier = ReturnType<typeof makeVersionCopier>
