/** The client libraries, how they are installed, and the command that reads with each. */
import { execFileSync } from "node:child_process"
import { existsSync, mkdirSync, readFileSync } from "node:fs"
import { delimiter, join } from "node:path"
import { projectRoot, versions } from "../kit/paths.ts"

const TOOLS = join(projectRoot, ".tools/clients")
const READERS = join(import.meta.dirname, "readers")
const KAFKA_JARS = join(projectRoot, ".tools/kafka", versions.kafka, "libs/*")

const KAFKAJS = "2.2.4"
/** The first package of each names its folder. All dependencies are listed, so that none is unpinned. */
const PYTHON_PACKAGES = {
  old: ["kafka-python==2.0.2", "six==1.17.0"],
  newest: ["kafka-python==3.0.13"],
  aiokafka: ["aiokafka==0.15.0", "async-timeout==5.0.1", "packaging==26.4", "typing-extensions==4.16.0"]
} as const

const toJavaTool = (name: string): string =>
  process.env["JAVA_HOME"] ? join(process.env["JAVA_HOME"], "bin", name) : name
const toFolder = (name: string): string => join(TOOLS, name.replace(/==|@/, "-"))

/** Needs Go, Python with pip, and a JDK. Only the first run needs a network. */
export const installClients = (): void => {
  const run = (command: string, ...args: ReadonlyArray<string>): void =>
    void execFileSync(command, args, { cwd: join(READERS, "go"), stdio: "inherit" })
  mkdirSync(TOOLS, { recursive: true })
  run("go", "build", "-buildvcs=false", "-o", join(TOOLS, "go-reader"), ".")
  run(toJavaTool("javac"), "-proc:none", "-cp", KAFKA_JARS, "-d", join(TOOLS, "java"), join(READERS, "Reader.java"))
  for (const packages of Object.values(PYTHON_PACKAGES)) {
    const folder = toFolder(packages[0])
    if (!existsSync(folder)) {
      run("python3", "-m", "pip", "install", "--quiet", "--no-deps", "--target", folder, ...packages)
    }
  }
  const folder = toFolder(`kafkajs@${KAFKAJS}`)
  if (!existsSync(join(folder, "node_modules/kafkajs"))) {
    run("npm", "install", "--prefix", folder, "--no-save", "--no-audit", "--ignore-scripts", `kafkajs@${KAFKAJS}`)
  }
}

export interface ClientLibrary {
  /** With its version, as in the manual's table. */
  readonly name: string
  readonly command: readonly [string, ...ReadonlyArray<string>]
  readonly env?: Readonly<Record<string, string>>
  readonly isShareConsumer?: true
  readonly lacksReadCommitted?: true
}

const java = (name: string, kind: string): ClientLibrary => ({
  name: `${name} ${versions.kafka}`,
  command: [
    toJavaTool("java"),
    ...["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", [KAFKA_JARS, join(TOOLS, "java")].join(delimiter)],
    "Reader",
    kind
  ]
})

const go = (name: string): ClientLibrary => {
  const version = new RegExp(`/${name} v(\\S+)`).exec(readFileSync(join(READERS, "go/go.mod"), "utf8"))![1]
  return { name: `${name} ${version}`, command: [join(TOOLS, "go-reader"), name] }
}

const python = ([pinned]: readonly [string, ...ReadonlyArray<string>]): ClientLibrary => ({
  name: pinned.replace("==", " "),
  command: ["python3", join(READERS, "reader.py"), pinned.split("==")[0]!],
  env: { PYTHONPATH: toFolder(pinned) }
})

const node = (library: string, name: string): ClientLibrary => ({
  name,
  command: [process.execPath, join(READERS, "reader.ts"), library],
  env: { NODE_PATH: join(toFolder(`kafkajs@${KAFKAJS}`), "node_modules") }
})

const readManifest = (name: string): { readonly version: string; readonly librdkafka?: string } =>
  JSON.parse(readFileSync(join(projectRoot, "node_modules", name, "package.json"), "utf8"))

export const CLIENTS: ReadonlyArray<ClientLibrary> = [
  java("Java's consumer", "consumer"),
  { ...java("Java's share consumer", "share"), isShareConsumer: true },
  node("librdkafka", `librdkafka ${readManifest("@confluentinc/kafka-javascript").librdkafka}`),
  go("franz-go"),
  go("sarama"),
  go("kafka-go"),
  { ...python(PYTHON_PACKAGES.old), lacksReadCommitted: true },
  python(PYTHON_PACKAGES.newest),
  python(PYTHON_PACKAGES.aiokafka),
  node("kafkajs", `KafkaJS ${KAFKAJS}`),
  node("platformatic", `@platformatic/kafka ${readManifest("@platformatic/kafka").version}`)
]
