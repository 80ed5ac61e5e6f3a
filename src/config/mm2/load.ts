/**
 * `onceover import-mm2`: converts a MirrorMaker 2 file to onceover's YAML.
 *
 * The result is validated as the loader would, except for values with references: only the machine that runs the flows can
 * resolve those.
 */
import { Effect, Result } from "effect"
import { basename, dirname, resolve } from "node:path"
import { resolveFile } from "../file.ts"
import { type ConfigError, failWith, type ConfigProblem, problem } from "../problems.ts"
import { readText, UNDECODABLE } from "../readText.ts"
import type { Tree } from "../tree.ts"
import { toTree } from "./toTree.ts"
import { SECRET_COMMENT } from "./clientRules.ts"
import type { ImportDraft } from "./draft.ts"
import { importMm2 } from "./import.ts"
import { readMm2 } from "./parse.ts"
import { renderYaml } from "./yaml.ts"

const hasReference = (root: Tree, path: string): boolean => {
  const search = (tree: Tree, at: string): boolean =>
    typeof tree === "string"
      ? tree.includes("${") && (path === at || path.startsWith(at) || at.startsWith(path))
      : typeof tree === "object" && tree !== null &&
        Object.entries(tree).some(([key, inner]) =>
          search(inner as Tree, Array.isArray(tree) ? `${at}[${key}]` : at === "" ? key : `${at}.${key}`)
        )
  return search(root, "")
}

const validate = (draft: ImportDraft, path: string): ReadonlyArray<ConfigProblem> => {
  const { mergeProblems, tree } = toTree(draft)
  const { problems } = resolveFile({ path, folder: dirname(resolve(path)), source: tree, root: tree.root })
  return mergeProblems(draft.problems, problems.filter((p) => !hasReference(tree.root, p.path)))
    .toSorted((a, b) => (a.line ?? 0) - (b.line ?? 0))
}

export interface Imported {
  readonly yaml: string
  /** True if the YAML contains a password or key in clear text. */
  readonly secrets: boolean
  /** The YAML starts with them too. */
  readonly warnings: ReadonlyArray<string>
}

const NOT_MM2 = problem("", "is not a MirrorMaker 2 file", {
  allowed:
    "a properties file with clusters, a MirrorSourceConnector's properties, its JSON alone or in an array with the other connectors, the response to Connect's GET /connectors?expand=info, or a KafkaMirrorMaker2 or KafkaConnector resource"
})

/** Fails with ConfigError if the file is not MirrorMaker 2's, or has an invalid or unsupported setting. */
export const importFile = Effect.fnUntraced(function*(path: string): Effect.fn.Return<Imported, ConfigError> {
  const read = yield* Effect.result(readText(path))
  if (Result.isFailure(read)) return yield* failWith(path, [problem("", `cannot be read: ${read.failure}`)])
  const file = readMm2(path, read.success)
  if (file === null) return yield* failWith(path, [NOT_MM2])
  const draft = importMm2(file)
  const problems = validate(draft, path)
  if (problems.length > 0) return yield* failWith(path, problems)
  const yaml = renderYaml(draft, basename(path))
  if (yaml.includes(UNDECODABLE)) {
    return yield* failWith(path, [problem("", "has a value that is not UTF-8; save the file as UTF-8")])
  }
  return { yaml, secrets: yaml.includes(SECRET_COMMENT), warnings: [...draft.warnings, ...draft.converterWarnings] }
})
