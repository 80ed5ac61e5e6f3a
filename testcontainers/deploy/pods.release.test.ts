/**
 * The life of a release that has the file of `init`, as deploy/README.md shows it. A real API server admits each pod, and the Docker
 * engine runs it between real brokers. Each test continues where the one before has ended.
 */
import { Effect } from "effect"
import { execFile } from "node:child_process"
import { readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { promisify } from "node:util"
import { afterAll, assert, beforeAll, beforeEach, it } from "vitest"
import { makeCluster } from "../../src/kafka/wire/client/clusterClient.ts"
import { listTransactions } from "../../src/kafka/wire/messages/listTransactions.ts"
import { readTopics } from "../../test/kit/auditor.ts"
import { readAsGroup } from "../../test/kit/groups.ts"
import type { KafkaCluster } from "../../test/kit/kafka.ts"
import { assertOrdered } from "../../test/kit/mirror.ts"
import { untilMirrored } from "../../test/kit/mirrorRun.ts"
import { makeWorkFolder, projectRoot } from "../../test/kit/paths.ts"
import { attempt, succeed } from "./command.ts"
import { type ControlPlane, startControlPlane } from "./controlPlane.ts"
import { createNamespace, type Namespace, waitFor } from "./namespace.ts"
import { type RunningPod, startPod } from "./podRunner.ts"
import { fillTopic, IMAGE, RECORDS, type Sites, startSites, UNREAD } from "./standby.ts"

let folder: string
let plane: ControlPlane
let namespace: Namespace
let sites: Sites
let service: RunningPod
const started: Array<RunningPod> = []

beforeAll(async () => {
  folder = makeWorkFolder("pods")
  plane = await startControlPlane()
  namespace = await createNamespace(plane, "kafka")
  sites = await startSites(folder)
  await promisify(execFile)(join(projectRoot, "bin/onceover"), sites.initArguments, { cwd: folder })
  const files = ["east", "west"].map((name) => `--from-file=${join(folder, `${name}.properties`)}`)
  await namespace.kubectl("create", "secret", "generic", "clients", ...files)
  await namespace.kubectl("create", "secret", "generic", "other", "--from-literal=password=unused")
})

beforeEach(({ onTestFailed }) => onTestFailed(async () => console.log(await started.at(-1)?.readLog())))

afterAll(async () => {
  await Promise.all(started.map((one) => one.remove()))
  await Promise.all([sites?.east.stop(), sites?.west.stop()])
  plane?.stop()
  if (folder !== undefined) rmSync(folder, { recursive: true, force: true })
})

const deploy = () =>
  succeed("helm", [
    ...["upgrade", "--install", "onceover", "deploy/helm/onceover", "-n", "kafka"],
    ...["--set-file", `configFile=${join(folder, "onceover.yaml")}`],
    ...["--set", `image.repository=${IMAGE},image.tag=latest,replicas=1,instanceIdPrefix=dublin`],
    ...["--set", "secretFiles={clients},secretMounts={other}"]
  ], plane.env)

/** Waits for a pod that has not run yet, and starts it. */
const startNewPod = async (selector: string): Promise<RunningPod> => {
  const pod = await waitFor(`a new pod with ${selector}`, async () => {
    const pods = await namespace.listPods(selector)
    return pods.find(({ metadata }) => started.every((one) => one.pod.metadata.uid !== metadata.uid))
  })
  const running = await startPod(namespace, pod, folder)
  started.push(running)
  return running
}

const startService = async (): Promise<void> => {
  service = await startNewPod("app.kubernetes.io/name=onceover")
  await service.awaitReady()
}

const assertMirrored = async (topic: string, count: number): Promise<void> =>
  assertOrdered(await untilMirrored(sites.east, sites.west, { topic, targetTopic: topic }), count)

const listTransactionalIds = ({ bootstrap }: KafkaCluster): Promise<string> =>
  Effect.runPromise(Effect.scoped(Effect.gen(function*() {
    const client = yield* makeCluster("test", { "bootstrap.servers": bootstrap })
    const filters = { stateFilters: [], producerIdFilters: [] }
    const { transactionStates } = yield* client.request({ kind: "any" }, listTransactions, filters)
    return transactionStates.map(({ transactionalId }) => transactionalId).join()
  })))

/** Runs job.sh and its pod. Only a kubelet serves logs, so the script gets a kubectl that prints the container's. */
const runJob = async (...args: ReadonlyArray<string>) => {
  const log = join(folder, "job.log")
  const script = `#!/bin/sh\ncase " $* " in *" logs "*) exec cat "${log}" ;; esac\nPATH=\${PATH#*:} exec kubectl "$@"\n`
  writeFileSync(join(folder, "kubectl"), script, { mode: 0o755 })
  const env = { ...plane.env, PATH: `${folder}:${process.env["PATH"]}` }
  const result = attempt("deploy/kubernetes/job.sh", ["-n", "kafka", "onceover", ...args], env)
  const job = await startNewPod("job-name")
  const code = await job.awaitExit()
  writeFileSync(log, await job.readLog())
  await job.reportExit(code)
  return result
}

it("a pod starts with the file of init and its client files, and mirrors", async () => {
  await deploy()
  await startService()
  await assertMirrored("orders", RECORDS)
  assert.include(await listTransactionalIds(sites.west), "dublin.kafka.onceover-0")
})

it("a changed file replaces the pod, and a topic's own key in topic.start wins over an earlier pattern", async () => {
  const file = join(folder, "onceover.yaml")
  const change = `topics: [orders, refunds]\n    topic.start: { ".*": latest, refunds: earliest }`
  writeFileSync(file, readFileSync(file, "utf8").replace(/topics: \[.*\]/, change))
  await fillTopic(sites.east, "orders", RECORDS)
  await deploy()
  assert.strictEqual(await service.stop(), 0)
  await startService()
  await assertMirrored("refunds", RECORDS)
  await assertMirrored("orders", 2 * RECORDS)
})

it("a pod exits with 0 within its grace period", async () => {
  await sites.awaitSyncedGroup()
  assert.strictEqual(await service.stop(), 0)
})

it("a Job promotes the standby while the primary is down and no pod runs", async () => {
  await sites.east.kill("SIGKILL")
  const { code, stderr, stdout } = await runJob("promote", "onceover.yaml", "--to", "west", "--force")
  assert.strictEqual(code, 0, stdout + stderr)
  assert.include(stdout, "promoted: orders, refunds")
  assert.lengthOf(await readAsGroup(sites.west, "billing", "orders", 2), UNREAD + RECORDS)
  assert.lengthOf(await readTopics(sites.west, ["orders", "refunds"]), 3 * RECORDS)
})
