/**
 * The runbooks on a host that was set up as the unit's comments say. A container of the image is that host, and its root is the
 * operator. systemd does not run in it, so the tests start the unit's command themselves, with its user, folder and variables.
 * Each test continues where the one before has ended.
 */
import { rmSync } from "node:fs"
import { afterAll, assert, beforeAll, it } from "vitest"
import { readAsGroup } from "../../test/kit/groups.ts"
import { assertOrdered } from "../../test/kit/mirror.ts"
import { untilMirrored } from "../../test/kit/mirrorRun.ts"
import { makeWorkFolder } from "../../test/kit/paths.ts"
import { releasePorts, takePorts } from "../../test/kit/ports.ts"
import { until } from "../../test/kit/until.ts"
import { attempt, type CommandResult, succeed } from "./command.ts"
import { IMAGE, ON_THIS_MACHINE, RECORDS, type Sites, startSites, UNREAD } from "./standby.ts"
import { readDirective, UNIT } from "./unitFile.ts"

const HOST = `onceover-host-test-${process.pid}`

/** The commands in one numbered step of the unit's comments. */
const readStep = (n: number): string =>
  UNIT.split(/^# \d\. /m)[n]?.match(/(?<=^# {6}).*/gm)?.join(" && ") ?? assert.fail(`the unit has no step ${n}`)

/** Runs a line as root, whose umask closes new files to all other users. */
const shell = (line: string): Promise<string> => succeed("docker", ["exec", HOST, "sh", "-c", `umask 077 && ${line}`])
const operate = (line: string): Promise<string> => shell(`cd /etc/onceover && ${line}`)

const startUnit = (): Promise<CommandResult> =>
  attempt("docker", [
    "exec",
    ...readDirective("User").map((user) => `--user=${user}`),
    ...readDirective("WorkingDirectory").map((path) => `--workdir=${path}`),
    ...readDirective("Environment").map((variable) => `--env=${variable.replace("%H", "host")}`),
    ...[HOST, "sh", "-c", `echo $$ >/tmp/main.pid && exec ${readDirective("ExecStart").join()}`]
  ])

const signalUnit = (signal: string) => shell(`kill -${signal} $(cat /tmp/main.pid)`)

const awaitStatus = (pattern: RegExp): Promise<string> =>
  until(async () => pattern.exec(await operate("onceover status onceover.yaml"))?.[0], {
    what: `status to print ${pattern}`,
    everyMs: 2_000,
    timeoutMs: 180_000
  })

let folder: string
let ports: ReadonlyArray<number>
let sites: Sites
let unit: Promise<CommandResult>

beforeAll(async () => {
  folder = makeWorkFolder("host")
  ports = await takePorts(1)
  sites = await startSites(folder)
  await succeed("docker", [
    ...["run", "--detach", `--name=${HOST}`, "--user=0", ...ON_THIS_MACHINE],
    ...[`--volume=${folder}:/mnt/files:ro`, "--entrypoint=sleep", IMAGE, "infinity"]
  ])
  // The image has the program where step 1 puts it.
  await shell(readStep(2))
  await operate(`cp /mnt/files/*.properties . && onceover ${sites.initArguments.join(" ")}`)
  await operate(`echo 'http: { listen: "127.0.0.1:${ports[0]}" }' >>onceover.yaml`)
  await shell(readStep(3))
})

afterAll(async () => {
  await attempt("docker", ["rm", "--force", HOST])
  await Promise.all([sites?.east.stop(), sites?.west.stop()])
  releasePorts(ports ?? [])
  if (folder !== undefined) rmSync(folder, { recursive: true, force: true })
})

const assertMirrored = async (topic: string): Promise<void> =>
  assertOrdered(await untilMirrored(sites.east, sites.west, { topic, targetTopic: topic }), RECORDS)

it("the service runs the file of init, whose secrets no other user can read", async () => {
  unit = startUnit()
  await assertMirrored("orders")
  const stranger = await attempt("docker", ["exec", "--user=nobody", HOST, "cat", "/etc/onceover/east.properties"])
  assert.include(stranger.stderr, "Permission denied")
})

it("a changed file passes check and is reloaded, also if it takes instance.id from the unit", async () => {
  await operate(
    `sed -i -e 's/topics: \\[.*\\]/topics: [orders, refunds]/' -e '$a instance.id: \${env:INSTANCE_ID}' onceover.yaml`
  )
  assert.include(await operate("onceover check onceover.yaml"), "Every flow would run")
  await signalUnit("HUP")
  await assertMirrored("refunds")
})

it("the command that status advises works in any folder after the service has stopped", async () => {
  await sites.awaitSyncedGroup()
  const advised = await awaitStatus(/onceover plan .*/)
  await signalUnit("TERM")
  assert.strictEqual((await unit).code, 0)
  assert.include(await shell(`cd / && ${advised}`), "billing")
})

it("a failover works while the primary is down and the service is stopped", async () => {
  await sites.east.kill("SIGKILL")
  assert.include(await operate("onceover promote onceover.yaml --to west --force --dry-run"), "can be promoted")
  await operate("onceover promote onceover.yaml --to west --force")
  await operate("echo orders,0,7 >east.csv && onceover offsets translate onceover.yaml --from-file east.csv >west.csv")
  assert.strictEqual(await operate("cat west.csv"), "orders,0,7\n")
  assert.lengthOf(await readAsGroup(sites.west, "billing", "orders", 2), UNREAD)
})

it("the service takes up the reverse flow once the primary is back", async () => {
  await sites.east.restart()
  unit = startUnit()
  await operate("onceover reverse onceover.yaml --stranded mirror")
  await awaitStatus(/\.reverse +west -> east[^]*?state +running/)
  await signalUnit("TERM")
  assert.strictEqual((await unit).code, 0)
})
