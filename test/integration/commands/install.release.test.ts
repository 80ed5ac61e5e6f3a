/** `npm install` of the tarball and of a git URL, into an empty folder, on a machine that cannot build an add-on. */
import { assert, describe, it } from "@effect/vitest"
import { execFile } from "node:child_process"
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { promisify } from "node:util"
import { afterAll, beforeAll, onTestFinished } from "vitest"
import { encodePrefix } from "../../../src/mirror/transforms/fields/wireFormat.ts"
import { createTopic } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { compare, describeComparison } from "../../kit/compare.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { type Config, mirrorConfig, runOnceover } from "../../kit/onceover.ts"
import { projectRoot } from "../../kit/paths.ts"
import { startRegistry } from "../../kit/registry.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"

const INSTALL_TIMEOUT_MS = 600_000
const SHIPPED_FILES = ["CHANGELOG.md", "examples/minimal.yaml", "onceover.schema.json"]
const { source, target } = sharedClusters()
const base = mkdtempSync(join(tmpdir(), "onceover-install-"))
afterAll(() => rmSync(base, { recursive: true, force: true }))

const env = {
  // `npm run` exports this project's npm settings, which a user's install would not have.
  ...Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !/^npm_(?!config_(?:registry|cache|userconfig)$)/.test(name))
  ),
  npm_config_prefer_offline: "true",
  npm_config_audit: "false",
  // No prebuilt add-on is downloaded, and node-gyp fails at once.
  npm_config_build_from_source: "true",
  NODE_GYP_FORCE_PYTHON: join(base, "no-python")
}

/** Returns standard output. A failure includes it, because tsc reports its errors there. */
const exec = (cwd: string, command: string, ...args: ReadonlyArray<string>): Promise<string> =>
  promisify(execFile)(command, args, { cwd, env, timeout: INSTALL_TIMEOUT_MS, maxBuffer: 16 * 1024 * 1024 }).then(
    ({ stdout }) => stdout,
    (error: Error & { readonly stdout: string }) => Promise.reject(new Error(`${error.message}\n${error.stdout}`))
  )

const packTarball = async (): Promise<string> =>
  join(base, (await exec(projectRoot, "npm", "pack", "--silent", "--pack-destination", base)).trim())

/** A repository of the working tree, so that uncommitted changes are tested too. */
const commitWorkingTree = async (): Promise<string> => {
  const repository = join(base, "repository")
  const paths = ["bin", "docs", "scripts", "src", ".gitignore", ".npmrc", "package.json", "package-lock.json"]
  for (const path of [...paths, ...SHIPPED_FILES, "tsconfig.json", "tsconfig.build.json"]) {
    cpSync(join(projectRoot, path), join(repository, path), { recursive: true })
  }
  const git = (...args: ReadonlyArray<string>) =>
    exec(repository, "git", "-c", "user.name=test", "-c", "user.email=test@example.invalid", ...args)
  await git("init")
  await git("add", ".")
  await git("commit", "--no-gpg-sign", "--message=test")
  return `git+file://${repository}`
}

/** The example in the header comment of src/index.ts. */
const libraryExample = (): string => {
  const [, example = ""] = readFileSync(join(projectRoot, "src/index.ts"), "utf8").split(/```(?:ts)?/)
  return example.replaceAll(/^ \* ?/gm, "")
}

/** In each format, a user with the id 7 and an address, and the same user without the address. */
const USERS = [
  {
    schemaType: "AVRO",
    schema: JSON.stringify({
      type: "record",
      name: "User",
      fields: [{ name: "id", type: "int" }, { name: "email", type: "string" }]
    }),
    value: "\x0e\x1eada@example.com",
    masked: "\x0e\x00"
  },
  {
    schemaType: "PROTOBUF",
    schema: `syntax = "proto3"; message User { int32 id = 1; string email = 2; }`,
    value: "\x00\x08\x07\x12\x0fada@example.com",
    masked: "\x00\x08\x07"
  }
] as const

describe.each([["tarball", packTarball], ["git", commitWorkingTree]])(
  "a %s install without a compiler",
  (name, pack) => {
    const folder = join(base, name)
    const program = join(folder, "node_modules/.bin/onceover")
    const onceover = (config: Config, ...args: ReadonlyArray<string>) => runOnceover({ config, args, program })

    const fillTopic = async (flow: Config) => {
      const topic = unique("installed")
      await createTopic(source, topic, { partitions: 2 })
      await load(source, makeRecords({ topic, count: 200, partitions: 2 }), { codec: "lz4" })
      return { topic, config: mirrorConfig(source, target, { topics: [topic], "group.id": unique("group"), ...flow }) }
    }

    const assertMirrors = async (topic: string, config: Config): Promise<void> => {
      for (const args of [["run", "--until-caught-up"], ["verify"]]) {
        const { code, output } = await onceover(config, ...args)
        assert.strictEqual(code, 0, output)
      }
      const copies = await readTopics(target, [`east.${topic}`])
      const result = compare(await readTopics(source, [topic]), copies, { topic: (name) => `east.${name}` })
      assert.deepStrictEqual([copies.length, result.lost], [200, []], describeComparison(result))
    }

    const withoutPackages = <A>(names: ReadonlyArray<string>, use: () => Promise<A>): Promise<A> => {
      const paths = names.map((one) => join(folder, "node_modules", one))
      for (const path of paths) renameSync(path, `${path}.removed`)
      return use().finally(() => {
        for (const path of paths) renameSync(`${path}.removed`, path)
      })
    }

    beforeAll(async () => {
      mkdirSync(folder)
      writeFileSync(join(folder, "package.json"), "{}")
      await exec(folder, "npm", "install", await pack())
    }, INSTALL_TIMEOUT_MS)

    it("mirrors and verifies", async () => {
      const { config, topic } = await fillTopic({})
      await assertMirrors(topic, config)
    })

    it.each(USERS)("masks $schemaType", async ({ masked, schema, schemaType, value }) => {
      const registry = await startRegistry()
      onTestFinished(registry.stop)
      const topic = unique("users")
      const prefix = encodePrefix(registry.add(`${topic}-value`, { schemaType, schema }).id)
      await createTopic(source, topic, { partitions: 1 })
      await load(source, [{ topic, partition: 0, value: Buffer.concat([prefix, Buffer.from(value)]) }])
      const flow = {
        topics: [topic],
        "group.id": unique("group"),
        transforms: ["mask"],
        "transforms.mask.type": "Mask",
        "transforms.mask.keep": "id",
        "transforms.mask.key": "keep"
      }
      const clusters = {
        east: { "bootstrap.servers": source.bootstrap, "schema.registry.url": registry.url },
        west: { "bootstrap.servers": target.bootstrap }
      }

      const { code, output } = await onceover(
        mirrorConfig(source, target, flow, { clusters }),
        "run",
        "--until-caught-up"
      )
      assert.strictEqual(code, 0, output)
      const copies = await readTopics(target, [`east.${topic}`])
      assert.deepStrictEqual(copies.map((copy) => copy.value), [Buffer.concat([prefix, Buffer.from(masked)])])
    })

    it("has the changelog and the examples, and the schema that init's file refers to", async () => {
      const installed = join(folder, "node_modules/onceover")
      assert.deepStrictEqual(SHIPPED_FILES.filter((path) => !existsSync(join(installed, path))), [])
      const { topic } = await fillTopic({})
      const clusters = ["--source", source.bootstrap, "--target", target.bootstrap]
      await exec(folder, program, "init", ...clusters, "--for", "migration", "--topic", topic, "--out", "first.yaml")
      const [firstLine] = readFileSync(join(folder, "first.yaml"), "utf8").split("\n")
      assert.strictEqual(firstLine, "# yaml-language-server: $schema=./node_modules/onceover/onceover.schema.json")
    })

    // Both installs have the same files, so one of them is enough for the rest.
    if (name !== "tarball") return

    it("names the package that a classic group needs", async () => {
      const { config } = await fillTopic({ "group.protocol": "consumer", "group.membership": "classic" })
      for (const command of ["check", "run"]) {
        const { code, output } = await onceover(config, command)
        assert.strictEqual(code, 1, output)
        assert.match(output, /classic consumer group needs the package .*npm \w+ @confluentinc\/kafka-javascript/)
        assert.notInclude(output, "restarts in")
      }
    })

    it("stops without a codec, and loses no record", async () => {
      const { config, topic } = await fillTopic({
        "group.protocol": "consumer",
        // The transform forces decompression. Without one, whole batches pass through and need no codec.
        transforms: ["origin"],
        "transforms.origin.type": "InsertHeader",
        "transforms.origin.header": "origin",
        "transforms.origin.value.literal": "east",
        "errors.deadletterqueue.topic.name": unique("dead"),
        "on.record.refused": "deadletter"
      })
      const { code, output } = await withoutPackages(["koffi", "lz4-napi"], () => onceover(config, "run"))
      assert.strictEqual(code, 1, output)
      assert.match(
        output,
        /lz4 compression needs the package lz4-napi, which is not installed.*npm install lz4-napi@\d/
      )
      assert.notMatch(output, /damaged|not valid lz4|restarts in/)
      await withoutPackages(["koffi"], () => assertMirrors(topic, config))
    })

    it.runIf(process.platform === "linux")("mirrors and verifies with the system's liblz4 alone", async () => {
      const { config, topic } = await fillTopic({ "provenance.header.enabled": true })
      await withoutPackages(["lz4-napi"], () => assertMirrors(topic, config))
    })

    it("compiles and runs the library example with the application's own effect", async () => {
      await exec(folder, "npm", "install", "effect@~4.2.3")
      assert.isFalse(existsSync(join(folder, "node_modules/onceover/node_modules/effect")))
      assert.lengthOf((await exec(folder, "npm", "ls", "effect", "--all", "--parseable")).trim().split("\n"), 1)
      writeFileSync(join(folder, "example.mts"), libraryExample())
      const tsc = join(projectRoot, "node_modules/.bin/tsc")
      await exec(folder, tsc, "--strict", "--noEmit", "--module", "nodenext", "example.mts")
      await exec(folder, "cp", "-r", "node_modules/onceover/examples", ".")
      const moduleTest = "examples/lookup/addTier.test.mts"
      await exec(
        folder,
        tsc,
        "--strict",
        "--noEmit",
        "--module",
        "nodenext",
        "--allowImportingTsExtensions",
        moduleTest
      )

      const { config } = await fillTopic({})
      writeFileSync(join(folder, "onceover.yaml"), JSON.stringify({ ...config, http: { listen: false } }))
      writeFileSync(join(folder, "once.mts"), libraryExample().replace("yield* ended", ""))
      assert.match(await exec(folder, process.execPath, "once.mts"), /flow-\w+: running/)
    })
  }
)
