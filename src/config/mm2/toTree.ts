/**
 * Converts a draft to the tree that the loader reads, so that `run mm2.properties` needs no intermediate file. The loader's
 * problems are reported with the keys and line numbers of the MirrorMaker file.
 */
import type { ConfigProblem } from "../problems.ts"
import { findAround, type Path, renderPath, type SourceTree, type Tree } from "../tree.ts"
import { type ImportDraft, type Entry, listUnknown, type Section } from "./draft.ts"
import type { Property } from "./types.ts"

export interface ImportedTree {
  readonly tree: SourceTree
  /** Merges the import's problems with those that the loader found in the tree. */
  readonly mergeProblems: (
    imported: ReadonlyArray<ConfigProblem>,
    loaded: ReadonlyArray<ConfigProblem>
  ) => ReadonlyArray<ConfigProblem>
}

/** Separates keys such as `http.listen`, which are nested maps in onceover's YAML, from the other top-level keys. */
export const splitTopLevel = (section: Section): {
  readonly plain: ReadonlyArray<Entry>
  readonly nested: ReadonlyMap<string, ReadonlyArray<Entry>>
} => {
  const nested = new Map<string, ReadonlyArray<Entry>>()
  const plain: Array<Entry> = []
  for (const entry of section.entries) {
    const [, map, key] = /^(http|log)\.(.+)$/.exec(entry.key) ?? []
    if (map === undefined || key === undefined) plain.push(entry)
    else nested.set(map, [...nested.get(map) ?? [], { ...entry, key }])
  }
  return { plain, nested }
}

/** The MirrorMaker key for a path that no property set, such as a missing setting. */
const toMm2Key = (path: string, draft: ImportDraft): string => {
  const cluster = /^clusters\.(.+)$/.exec(path)
  if (cluster !== null) return draft.style === "connector" ? path : cluster[1] as string
  const [, index, setting = ""] = /^flows\[(\d+)\]\.?(.*)$/.exec(path) ?? []
  const flow = draft.flows[Number(index)]
  if (flow === undefined) return path
  if (draft.style === "connector") return setting
  return [`${flow.source}->${flow.target}`, setting].filter((part) => part !== "").join(".")
}

export const toTree = (draft: ImportDraft): ImportedTree => {
  const propertyByPath = new Map<string, Property>()
  const toMap = (entries: ReadonlyArray<Entry>, at: Path): Record<string, Tree> =>
    Object.fromEntries(entries.map(({ from, key, value }) => {
      if (from !== null) propertyByPath.set(renderPath([...at, key]), from)
      return [key, value]
    }))
  const { nested, plain } = splitTopLevel(draft.top)
  const root: Record<string, Tree> = {
    ...toMap(plain, []),
    ...Object.fromEntries([...nested].map(([name, entries]) => [name, toMap(entries, [name])])),
    clusters: Object.fromEntries(
      [...draft.clusters].map(([alias, { entries }]) => [alias, toMap(entries, ["clusters", alias])])
    ),
    flows: draft.flows.map(({ section, source, target }, i) => ({
      source,
      target,
      ...toMap(section.entries, ["flows", i])
    }))
  }
  /** The property that set this path, or its nearest ancestor. */
  const findProperty = (path: string): Property | undefined => findAround(propertyByPath, path)
  const locate = (problem: ConfigProblem): ConfigProblem => {
    const from = findProperty(problem.path)
    // `transforms.a.type` is a key of its own, although its path continues that of `transforms`.
    const isOwnKey = !propertyByPath.has(problem.path) && /\]\.(transforms|predicates)\./.test(problem.path)
    const path = from === undefined || isOwnKey ? toMm2Key(problem.path, draft) : from.key
    return { ...problem, path, line: problem.line ?? from?.line ?? null }
  }
  return {
    tree: { root, line: (path) => findProperty(path)?.line ?? null, written: () => null },
    mergeProblems: (imported, loaded) => {
      // A missing setting may be the result of an import problem. It is not reported beside one.
      const located = loaded.filter(({ path }) => imported.length === 0 || findProperty(path) !== undefined).map(locate)
      const reported = new Set(imported.map(({ path }) => path))
      const all = [...imported, ...located.filter(({ path }) => !reported.has(path))]
      // A misspelt or quoted key may be the cause, and no warning is logged for a rejected file.
      const suspects = listUnknown(draft).filter(({ what }) => /did you mean|quotes/.test(what))
      return all.length === 0 ? all : [...all, ...suspects]
    }
  }
}
