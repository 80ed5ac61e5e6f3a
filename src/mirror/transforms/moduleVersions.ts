/** Node loads each URL once, and never unloads it. So a module whose file was edited is imported under a new URL. */
import { hash } from "node:crypto"
import { readFileSync, realpathSync } from "node:fs"
import { createRequire } from "node:module"
import { pathToFileURL } from "node:url"
import type { ResolvedFlow, TransformSpec } from "../../config/types.ts"

/** By path. The first version keeps the plain URL, so that a program which imports the module too shares its instance. */
const firstDigests = new Map<string, string>()
/** A flow keeps its version until a reload, also if it restarts after a failure. */
const urls = new WeakMap<TransformSpec, string>()

const findCurrentUrl = (path: string): string => {
  try {
    const digest = hash("sha256", readFileSync(path))
    if (firstDigests.getOrInsert(path, digest) === digest) return pathToFileURL(path).href
    // Node remembers where a link led, and Kubernetes updates a file by changing a link.
    const file = realpathSync.native(path)
    // CommonJS modules are cached by their path.
    delete createRequire(file).cache[file]
    return `${pathToFileURL(file).href}?version=${digest}`
  } catch {
    // The import reports why the file cannot be read.
    return pathToFileURL(path).href
  }
}

export const locateModule = (spec: TransformSpec): string =>
  urls.getOrInsertComputed(spec, () => findCurrentUrl(spec.params.get("path") ?? ""))

/** The URLs of the flow's modules, which differ between two loads of the file if a module was edited. */
export const listModules = ({ transforms }: ResolvedFlow): ReadonlyArray<string> =>
  transforms.filter(({ type }) => type === "module").map(locateModule)
