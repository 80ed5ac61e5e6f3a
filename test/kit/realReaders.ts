/** Gives records to the readers that applications use, many in one process. Each installs what it needs on first use. */
import { execFile } from "node:child_process"
import { createHash } from "node:crypto"
import { existsSync, readFileSync, renameSync, rmSync } from "node:fs"
import { join } from "node:path"
import { promisify } from "node:util"
import { compileJava } from "./applications.ts"
import { makeWorkFolder, projectRoot } from "./paths.ts"

/** Records of one schema. They have a schema id, unless they are envelopes. */
export interface Batch {
  readonly schema: string
  readonly records: ReadonlyArray<Buffer>
}

/** Returns null or an error for each record. */
export type Reader = (batches: ReadonlyArray<Batch>) => Promise<ReadonlyArray<ReadonlyArray<string | null>>>

const run = promisify(execFile)
const PYTHON = join(import.meta.dirname, "python")

const pipe = async ([command = "", ...args]: ReadonlyArray<string>, input: string, env = {}): Promise<string> => {
  const running = run(command, args, { env: { ...process.env, ...env }, maxBuffer: 2 ** 28, timeout: 600_000 })
  running.child.stdin?.on("error", () => undefined).end(input)
  return (await running).stdout
}

const installPythonPackages = async (): Promise<string> => {
  const requirements = join(PYTHON, "requirements.txt")
  const digest = createHash("sha256").update(readFileSync(requirements)).digest("hex").slice(0, 12)
  const folder = join(projectRoot, `.tools/python-readers-${digest}`)
  if (existsSync(folder)) return folder
  const partial = makeWorkFolder("python-readers")
  await pipe(["python3", "-m", "pip", "install", "--quiet", "--no-deps", "--target", partial, "-r", requirements], "")
  renameSync(partial, folder)
  return folder
}

/** Confluent's deserializers for Python, and for Protobuf its JSON printer too. */
export const readWithPython = (format: "avro" | "json" | "protobuf"): Reader => async (batches) => {
  const input = batches.map(({ records, schema }) => ({
    schema,
    records: records.map((one) => one.toString("base64"))
  }))
  const env = { PYTHONPATH: await installPythonPackages() }
  const output = await pipe(["python3", join(PYTHON, "read_records.py"), format], JSON.stringify(input), env)
  return JSON.parse(output) as Awaited<ReturnType<Reader>>
}

export const readWithJsonConverter: Reader = async (batches) => {
  const folder = makeWorkFolder("json-converter")
  try {
    const input = batches.flatMap(({ records }) => records.map((one) => one.toString("base64"))).join("\n")
    const lines = (await pipe(await compileJava(folder, "ReadEnvelopes"), input)).split("\n").values()
    return batches.map(({ records }) =>
      records.map(() => lines.next().value ?? "no result").map((line) => line === "ok" ? null : line)
    )
  } finally {
    rmSync(folder, { recursive: true })
  }
}
