/** Node.js module hooks that load a private copy of the ledger code with source patches applied. Use it through mutations.ts. */
import { readFileSync } from "node:fs"
import { registerHooks } from "node:module"

export interface Patch {
  /** A file in src/txn/ledger. */
  readonly file: string
  /** Must match exactly once. */
  readonly find: RegExp
  /** As for String.replace: `$&` is the matched text. */
  readonly replace: string
}

const ROOT = new URL("../../", import.meta.url).href
const LEDGER = `${ROOT}src/txn/ledger/`
/** The ledger and the folders that can import it. All other modules are loaded once and shared, which saves time. */
const COPIED = [
  "src/txn/ledger/",
  "src/txn/kip1289",
  "src/txn/producer/transactionalProducer",
  "src/txn/producer/renewEpoch",
  "src/mirror/",
  "src/offsets/",
  "src/progress/repair/",
  "src/progress/start/",
  "src/progress/gaps/",
  "src/progress/lag/",
  "src/integrity/differences/",
  "src/integrity/replay/",
  "src/integrity/truncation/",
  "src/integrity/equal/",
  "test/simulation/",
  "test/modules/txn/ledger/"
].map((path) => ROOT + path)

/** Patched source text by module URL. The URL's query identifies the copy. */
const sources = new Map<string, string>()
const loaded = new Set<string>()

registerHooks({
  resolve: (specifier, context, next) => {
    const resolved = next(specifier, context)
    const query = /\?patched=\w+$/.exec(context.parentURL ?? "")?.[0]
    const isCopied = query !== undefined && COPIED.some((folder) => resolved.url.startsWith(folder))
    return isCopied ? { ...resolved, url: resolved.url + query } : resolved
  },
  load: (url, context, next) => {
    const source = sources.get(url)
    if (source === undefined) return next(url, context)
    loaded.add(url)
    return { ...next(url, context), source }
  }
})

/** Imports with the same `name` share one copy. Throws if a patch does not match or its file is never loaded. */
export const importPatched = async (module: URL, name: string, patches: ReadonlyArray<Patch>): Promise<unknown> => {
  const query = `?patched=${name}`
  const patched = new Map<string, string>()
  for (const { file, find, replace } of patches) {
    const url = new URL(file, LEDGER).href + query
    const text = patched.get(url) ?? readFileSync(new URL(url), "utf8")
    const matches = text.match(new RegExp(find, "g"))?.length ?? 0
    if (matches !== 1) throw new Error(`Canary ${name}: ${find} matches ${file} ${matches} times. Update the patch.`)
    patched.set(url, text.replace(find, replace))
  }
  for (const [url, text] of patched) sources.set(url, text)
  const exports: unknown = await import(module.href + query)
  const unused = [...patched.keys()].find((url) => !loaded.has(url))
  if (unused !== undefined) throw new Error(`Canary ${name}: ${module.href} does not load ${unused}.`)
  return exports
}
