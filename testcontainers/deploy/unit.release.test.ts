/**
 * The unit's command runs each example under the unit's restrictions, between in-memory clusters. systemd does not run here, so
 * namespaces of the test's own stand in for the directives that hide or protect files, and confine.ts for the filters.
 */
import { assert, it } from "@effect/vitest"
import avro from "avsc"
import { Effect } from "effect"
import { type ChildProcess, spawn } from "node:child_process"
import { once } from "node:events"
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { parse, stringify } from "yaml"
import { startService } from "../../examples/lookup/service.mts"
import { installAcls } from "../../test/kit/embedded/acls.ts"
import { makeEmbedded } from "../../test/kit/embedded/embedded.ts"
import { serve } from "../../test/kit/embedded/server.ts"
import { makeWorkFolder, projectRoot } from "../../test/kit/paths.ts"
import { releasePorts, takePorts } from "../../test/kit/ports.ts"
import { startRegistry } from "../../test/kit/registry.ts"
import { waitUntil } from "../../test/kit/until.ts"
import { valuesOf } from "../../test/modules/service/flowWorld.ts"
import { readDirective } from "./unitFile.ts"

const EXAMPLES = join(projectRoot, "examples")
const ORDER = { type: "record", name: "Order", fields: [{ name: "id", type: "long" }] }
const AVRO_ORDER = Buffer.concat([Buffer.of(0, 0, 0, 0, 1), avro.Type.forSchema(ORDER as never).toBuffer({ id: 7 })])

/** The unit's two folders are below /mnt here. Its arguments are the project, the configuration's folder and the command. */
const CONFINE_FILES = `set -e
mount -t tmpfs tmpfs /mnt
mkdir -p /mnt/opt/onceover /mnt/etc/onceover
mount --rbind "$1" /mnt/opt/onceover
mount --bind "$2" /mnt/etc/onceover
shift 2
for path in /mnt/opt/onceover /mnt/etc/onceover /mnt /; do mount -o remount,bind,ro $path; done
mount -t tmpfs tmpfs /tmp
mount -t proc -o subset=pid,hidepid=invisible proc /proc
cd /mnt${readDirective("WorkingDirectory").join()}
umask ${readDirective("UMask").join()}
exec setpriv --no-new-privs --bounding-set=-all --inh-caps=-all "$@"`

const startUnit = (folder: string) => {
  const command = readDirective("ExecStart").join().split(" ").map((word) => word.replace(/^\//, "/mnt/"))
  const confine = [process.execPath, "--no-warnings", "/mnt/opt/onceover/testcontainers/deploy/confine.ts"]
  const namespaces = ["--map-root-user", "--mount", "--pid", "--kill-child"]
  const env = {
    PATH: `${dirname(process.execPath)}:/usr/sbin:/usr/bin:/sbin:/bin`,
    ...Object.fromEntries(readDirective("Environment").map((line) => line.replace("%H", "host").split("=")))
  }
  const args = [...namespaces, "sh", "-c", CONFINE_FILES, "sh", projectRoot, folder, ...confine, ...command]
  const child = spawn("unshare", args, { env, stdio: ["ignore", "pipe", "pipe"] })
  let output = ""
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => output += text)
  const closed = once(child, "close")
  return Effect.acquireRelease(
    Effect.succeed({ child, closed, output: () => output }),
    () => Effect.sync(() => child.kill("SIGKILL"))
  )
}

/** The first process of a PID namespace is the only child of `unshare`. */
const findMainPid = ({ pid }: ChildProcess): number => Number(readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8"))

const own = <A>(start: () => Promise<A>, stop: (started: A) => unknown) =>
  Effect.acquireRelease(Effect.promise(start), (started) => Effect.promise(async () => stop(started)))

/** Starts a cluster of the example, and gives its settings the addresses. The name localhost makes the service use the resolver. */
const startCluster = Effect.fnUntraced(function*(alias: string, settings: Record<string, string>) {
  const cluster = yield* makeEmbedded({ clusterId: alias.padEnd(22, "0"), kip848: true })
  installAcls(cluster)
  settings["bootstrap.servers"] = (yield* serve(cluster)).bootstrap.replace("127.0.0.1", "localhost")
  // The in-memory clusters have no logins. The file still has to resolve its passwords.
  if ("security.protocol" in settings) settings["security.protocol"] = "PLAINTEXT"
  if (!("schema.registry.url" in settings)) return { cluster, registry: null }
  const registry = yield* own(() => startRegistry(), (one) => one.stop())
  settings["schema.registry.url"] = registry.url
  return { cluster, registry }
})

it.live.each(readdirSync(EXAMPLES).filter((name) => name.endsWith(".yaml")))(
  "%s mirrors, serves its metrics, reloads and stops",
  (name) =>
    Effect.gen(function*() {
      const file = parse(readFileSync(join(EXAMPLES, name), "utf8"), { merge: true })
      const [flow] = file.flows
      const clusters = new Map<string, Effect.Success<ReturnType<typeof startCluster>>>()
      for (const alias of Object.keys(file.clusters)) {
        clusters.set(alias, yield* startCluster(alias, file.clusters[alias]))
      }
      const [source, target] = [clusters.get(flow.source) ?? assert.fail(), clusters.get(flow.target) ?? assert.fail()]
      const lookup = yield* own(() => startService(0), ({ server }) => server.close())
      for (const key of Object.keys(flow)) {
        if (key.endsWith(".params.url")) flow[key] = lookup.url
        if (key.endsWith(".params.registry")) flow[key] = target.registry?.url
      }
      const [port] = yield* own(() => takePorts(1), releasePorts)
      file.http = { listen: (file.http?.listen ?? "127.0.0.1:8080").replace("8080", port) }

      const topic = flow.topics[0].replace(".*", "") || "orders"
      source.cluster.createTopic(topic)
      source.registry?.add(`${topic}-value`, { schema: JSON.stringify(ORDER) })
      source.cluster.append(topic, 0, [{ key: "alice", value: source.registry ? AVRO_ORDER : `{"card":4111}` }])

      const folder = yield* own(async () => makeWorkFolder("unit"), (path) => rmSync(path, { recursive: true }))
      cpSync(EXAMPLES, folder, { recursive: true })
      cpSync(join(projectRoot, "node_modules/avsc"), join(folder, "node_modules/avsc"), { recursive: true })
      writeFileSync(join(folder, "onceover.yaml"), stringify(file))
      const { child, closed, output } = yield* startUnit(folder)
      const until = (what: string, condition: () => boolean) =>
        waitUntil(() => {
          assert.isTrue(child.exitCode === null && child.signalCode === null, `the service has ended:\n${output()}`)
          return condition()
        }, { timeoutMs: 120_000, what: () => `${what}:\n${output()}` })

      const copy = flow["replication.policy"] === "identity" ? topic : `${flow.source}.${topic}`
      yield* until("the copy", () => valuesOf(target.cluster, copy).length === 1)
      const metrics = yield* Effect.promise(async () => (await fetch(`http://127.0.0.1:${port}/metrics`)).text())
      assert.match(metrics, /^process_resident_memory_bytes [1-9]/m)
      process.kill(findMainPid(child), "SIGHUP")
      yield* until("the reload", () => output().includes("no flow has changed"))
      process.kill(findMainPid(child), "SIGTERM")
      assert.deepStrictEqual(yield* Effect.promise(() => closed), [0, null], output())
    })
)
