/**
 * Loads a configuration file, with the properties files and environment variables that it refers to.
 *
 * `loadConfig` returns a consistent configuration, or fails with a ConfigError that lists every problem (exit code 2).
 * It opens no connection and changes nothing.
 */
import { Effect, identity, Result, Semaphore } from "effect"
import { existsSync, statSync } from "node:fs"
import { dirname, resolve } from "node:path"
import { isDeepStrictEqual } from "node:util"
import { adminSettings, sourceSettings, targetSettings } from "./clients.ts"
import { HIDDEN, isSecretSetting, parseClientConfig, parsing, type SettingsError } from "../kafka/wire/settings.ts"
import { parseSecurity } from "../kafka/wire/security/security.ts"
import { resolveFile } from "./file.ts"
import { type ConfigInput, readInput } from "./input.ts"
import { MAX_FILE_BYTES, TOO_MUCH_TEXT } from "./limits.ts"
import { describeLookalike, findLookalikes } from "./lookalikes.ts"
import { type ConfigError, failWith, locateProblem, type ConfigProblem, problem } from "./problems.ts"
import { toTree } from "./mm2/toTree.ts"
import { listConsumerChanges } from "./mm2/consumerChanges.ts"
import { importMm2, listWarnings } from "./mm2/import.ts"
import { readMm2 } from "./mm2/parse.ts"
import { readProperties } from "./properties.ts"
import { readText } from "./readText.ts"
import { type Environment, type LoadedFile, listJavaValues, referencedFiles, replaceReferences } from "./references.ts"
import { parseRegistryConnection, REGISTRY_SETTINGS } from "./registrySettings.ts"
import { isTreeMap, readTree, type SourceTree, toSourceTree, type Tree, type TreeMap } from "./tree.ts"
import type { ClientSettingValues, ResolvedCluster, ResolvedConfig } from "./types.ts"

const loadProperties = (path: string, folder: string): Effect.Effect<LoadedFile> =>
  readText(resolve(folder, path)).pipe(
    Effect.map((text): LoadedFile => ({ ok: true, file: readProperties(text), text })),
    Effect.catch((why) => Effect.succeed<LoadedFile>({ ok: false, why }))
  )

type LoadedFiles = ReadonlyMap<string, LoadedFile>

const loadReferencedFiles = Effect.fnUntraced(function*(root: Tree, folder: string): Effect.fn.Return<LoadedFiles> {
  const files = new Map<string, LoadedFile>()
  for (const file of referencedFiles(root)) files.set(file, yield* loadProperties(file, folder))
  for (const file of referencedFiles(listJavaValues(root, files))) files.set(file, yield* loadProperties(file, folder))
  return files
})

/** Resolves the configuration again only if a file has changed, because every failed login runs this. */
const makeRereader = (
  initial: { readonly config: ResolvedConfig; readonly files: LoadedFiles },
  loadFiles: Effect.Effect<LoadedFiles>,
  resolveAgain: () => Effect.Effect<ResolvedConfig, ConfigError>
): Effect.Effect<ResolvedConfig> => {
  let { config, files } = initial
  let lastProblem = ""
  return Semaphore.makeUnsafe(1).withPermit(Effect.gen(function*() {
    const latest = yield* loadFiles
    if (isDeepStrictEqual(latest, files)) return config
    const resolved = yield* Effect.result(resolveAgain())
    const problem = Result.isFailure(resolved) ? resolved.failure.lines.join("; ") : ""
    if (Result.isSuccess(resolved)) {
      config = resolved.success
      files = latest
      yield* Effect.logInfo(`read the secrets again, because a file that ${config.path} refers to has changed`)
    } else if (problem !== lastProblem) yield* Effect.logWarning(`could not read the secrets again: ${problem}`)
    lastProblem = problem
    return config
  }))
}

/** The settings of one client as the network layer receives them, and the path of each in the file. */
interface ClientToValidate {
  readonly settings: ClientSettingValues
  readonly pathOf: (key: string) => string
}

/** Runs the network layer's own validation, which finds missing certificates and unreadable JAAS configs. */
const validateClient = ({ settings, pathOf }: ClientToValidate): Effect.Effect<ReadonlyArray<ConfigProblem>> => {
  const asProblem = (error: SettingsError): ConfigProblem => {
    const value = isSecretSetting(error.key) || error.value === HIDDEN
      ? "is not usable"
      : error.value === "" || error.value === "not set"
      ? "is missing"
      : `is ${JSON.stringify(error.value)}`
    return problem(pathOf(error.key), value, { allowed: error.allowed })
  }
  const collectProblems = (checked: Effect.Effect<unknown, SettingsError>) =>
    Effect.result(checked).pipe(Effect.map((result) => Result.isSuccess(result) ? [] : [asProblem(result.failure)]))
  if (settings["bootstrap.servers"] === undefined) return Effect.succeed([])
  const hasRegistry = REGISTRY_SETTINGS.some((key) => key in settings)
  const registry = hasRegistry ? parsing(() => parseRegistryConnection(settings)) : Effect.void
  return Effect.map(
    Effect.all([parseClientConfig(settings), parseSecurity(settings), registry].map(collectProblems)),
    (all) => all.flat()
  )
}

const clusterClients = (clusters: ReadonlyArray<ResolvedCluster>): ReadonlyArray<ClientToValidate> =>
  clusters.map(({ alias, settings }) => ({ settings, pathOf: (key) => `clusters.${alias}.${key}` }))

/** The clients of flows that have overrides. Plain cluster settings are validated earlier. */
const flowClients = (config: ResolvedConfig): ReadonlyArray<ClientToValidate> =>
  config.flows.flatMap((flow, index) => {
    const client = (
      prefix: string,
      overrides: ClientSettingValues,
      settings: ClientSettingValues
    ): ReadonlyArray<ClientToValidate> =>
      Object.keys(overrides).length === 0
        ? []
        : [{ settings, pathOf: (key) => `flows[${index}].${prefix}.override.${key}` }]
    return [
      ...client("consumer", flow.consumerOverrides, sourceSettings(config, flow)),
      ...client("producer", flow.producerOverrides, targetSettings(config, flow)),
      ...client("admin", flow.adminOverrides, adminSettings(config, flow, "target"))
    ]
  })

const sortByLine = (problems: ReadonlyArray<ConfigProblem>): ReadonlyArray<ConfigProblem> =>
  problems.toSorted((a, b) => (a.line ?? 0) - (b.line ?? 0))

/** The parsed file, in either format, or the object that stands in for one. */
interface Parsed {
  readonly tree: SourceTree
  /** Syntax errors. If there are any, the tree is unusable. */
  readonly syntaxErrors: ReadonlyArray<ConfigProblem>
  /** Such a character may be the cause of any problem, so it is reported with them. Alone it is only a warning. */
  readonly lookalikes: ReadonlyArray<ConfigProblem>
  /** Settings that have no effect, for the log. */
  readonly warnings: ReadonlyArray<string>
  /** Set only for a file of MirrorMaker 2. */
  readonly consumerChanges?: ReadonlyArray<string>
  /** Converts problems of the tree into all problems of the file, with the file's own key names and line numbers. */
  readonly locate: (problems: ReadonlyArray<ConfigProblem>) => ReadonlyArray<ConfigProblem>
}

/** Top-level `x-*` keys only hold YAML anchors, as in Docker Compose. The aliases to them are already resolved. */
const dropExtensions = (root: Tree): Tree =>
  isTreeMap(root) ? Object.fromEntries(Object.entries(root).filter(([key]) => !key.startsWith("x-"))) : root

const parse = (path: string, text: string): Parsed => {
  const lookalikes = findLookalikes(text)
  const mm2 = readMm2(path, text)
  if (mm2 === null) {
    const { problems, tree } = readTree(text)
    const located = (p: ConfigProblem): ConfigProblem => p.path === "" ? p : { ...p, line: p.line ?? tree.line(p.path) }
    return { tree, syntaxErrors: problems, lookalikes, warnings: [], locate: (found) => found.map(located) }
  }
  const draft = importMm2(mm2)
  const { mergeProblems, tree } = toTree(draft)
  const locate = (found: ReadonlyArray<ConfigProblem>) => mergeProblems(draft.problems, found)
  const consumerChanges = listConsumerChanges(draft)
  return { tree, syntaxErrors: [], lookalikes, warnings: listWarnings(draft, path), consumerChanges, locate }
}

/** A lookalike character in an environment variable or a referenced file may be the cause of a value's problem. */
const suspectReferences = (
  problems: ReadonlyArray<ConfigProblem>,
  referenced: ReadonlyMap<string, string>
): ReadonlyArray<ConfigProblem> =>
  [...new Set(problems.map(({ path }) => path))].flatMap((path) => {
    const found = describeLookalike(referenced.get(path) ?? "")
    return found === null ? [] : [problem(path, `refers to a value with ${found}`)]
  })

type ConfigUse = "service" | "command"

const INSTANCE_ID = "instance.id"

/** Turns an unresolved reference in instance.id into a warning, which `check` shows. */
const omitInstanceId = (parsed: Parsed, root: TreeMap, { what }: ConfigProblem): Parsed => {
  const { [INSTANCE_ID]: _, ...rest } = root
  const warning = `${INSTANCE_ID} ${what}; only onceover run uses ${INSTANCE_ID}`
  return { ...parsed, tree: { ...parsed.tree, root: rest }, warnings: [...parsed.warnings, warning] }
}

const resolveParsed = Effect.fnUntraced(
  function*(
    parsed: Parsed,
    env: Environment,
    path: string,
    use: ConfigUse = "service"
  ): Effect.fn.Return<ResolvedConfig, ConfigError> {
    const { locate, lookalikes, tree, syntaxErrors, warnings } = parsed
    const fail = (problems: ReadonlyArray<ConfigProblem>) => failWith(path, sortByLine([...lookalikes, ...problems]))
    if (syntaxErrors.length > 0) return yield* fail(syntaxErrors)
    const root = dropExtensions(tree.root)
    const folder = dirname(resolve(path))
    const loadFiles = loadReferencedFiles(root, folder)
    const files = yield* loadFiles
    const replaced = replaceReferences(root, { env, files })
    if (replaced.problems.includes(TOO_MUCH_TEXT)) return yield* fail([TOO_MUCH_TEXT])
    const unresolvedId = replaced.problems.find((p) => p.path === INSTANCE_ID && p.allowed === null)
    if (use === "command" && unresolvedId !== undefined && isTreeMap(root)) {
      return yield* resolveParsed(omitInstanceId(parsed, root, unresolvedId), env, path)
    }
    const explain = (problems: ReadonlyArray<ConfigProblem>) =>
      locate([...problems, ...suspectReferences(problems, replaced.referenced)])
    const resolution = resolveFile({ path, folder, source: tree, root: replaced.tree })
    const wire = (yield* Effect.all(clusterClients(resolution.clusters).map(validateClient))).flat()
    // For a value with an unresolved reference, report only the reference.
    const unresolved = new Set(replaced.problems.map((p) => p.path))
    const known = new Set(resolution.problems.map((p) => p.path))
    const wrong = explain([
      ...replaced.problems,
      ...resolution.problems.filter((p) => !unresolved.has(p.path)),
      ...wire.filter((p) => !unresolved.has(p.path) && !known.has(p.path))
    ])
    if (wrong.length > 0 || resolution.config === null) return yield* fail(wrong)
    const inFlows = (yield* Effect.all(flowClients(resolution.config).map(validateClient))).flat()
    if (inFlows.length > 0) return yield* fail(explain(inFlows))
    const config = {
      ...resolution.config,
      ...parsed.consumerChanges && { isMirrorMakerFile: true, consumerChanges: parsed.consumerChanges },
      warnings: [...lookalikes.map((p) => locateProblem(path, p)), ...warnings, ...resolution.config.warnings]
    }
    if (files.size === 0) return config
    const rereadReferences = makeRereader({ config, files }, loadFiles, () => resolveParsed(parsed, env, path))
    return { ...config, rereadReferences }
  }
)

/** For the text of a file that exists, or is about to be written. */
export const parseFileText = Effect.fnUntraced(
  function*(
    text: string,
    env: Environment,
    path: string,
    use: ConfigUse = "service"
  ): Effect.fn.Return<ResolvedConfig, ConfigError> {
    if (text.length <= MAX_FILE_BYTES) return yield* resolveParsed(parse(path, text), env, path, use)
    return yield* failWith(path, [problem("", `is larger than the limit of ${MAX_FILE_BYTES} bytes`)])
  }
)

/** Remedies name the configuration's file, so a path that is only a label must not reach them. */
const markMissingFile = (config: ResolvedConfig, path: string | undefined): ResolvedConfig =>
  path !== undefined && existsSync(path) && statSync(path).isFile() ? config : { ...config, hasNoFile: true }

/**
 * Like `loadConfig`, but from text. `path` names the file in messages, and relative references start from its
 * directory.
 */
export const parseConfig = (text: string, env: Environment, path: string): Effect.Effect<ResolvedConfig, ConfigError> =>
  Effect.map(parseFileText(text, env, path), (config) => markMissingFile(config, path))

/**
 * Like `parseConfig`, but from an object with the keys of the file. Without `env`, it has no environment variables for
 * `${env:NAME}`. Without `path`, relative paths start from the working directory.
 */
export const resolveConfig = Effect.fnUntraced(function*(
  input: ConfigInput,
  env: Environment = {},
  path?: string
): Effect.fn.Return<ResolvedConfig, ConfigError> {
  const { problems: syntaxErrors, root } = readInput(input)
  const parsed: Parsed = { tree: toSourceTree(root), syntaxErrors, lookalikes: [], warnings: [], locate: identity }
  return markMissingFile(yield* resolveParsed(parsed, env, path ?? "config"), path)
})

const readFileText = (path: string): Effect.Effect<string, ConfigError> =>
  Effect.catch(readText(path), (why) => failWith(path, [problem("", `cannot be read: ${why}`)]))

/**
 * Loads the file at `path`. `env` supplies the values of `${env:NAME}`.
 *
 * Fails with ConfigError if the file is unreadable or has invalid syntax, keys, values or references.
 */
export const loadConfig = (path: string, env: Environment): Effect.Effect<ResolvedConfig, ConfigError> =>
  Effect.flatMap(readFileText(path), (text) => parseFileText(text, env, path))

/**
 * Like `loadConfig`, for every command but `run`. These do not use instance.id, whose value often comes from a variable that only
 * the service's supervisor sets.
 */
export const loadCommandConfig = (path: string, env: Environment): Effect.Effect<ResolvedConfig, ConfigError> =>
  Effect.flatMap(readFileText(path), (text) => parseFileText(text, env, path, "command"))
