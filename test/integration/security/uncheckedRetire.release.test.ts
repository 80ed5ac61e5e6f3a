/** `retire` on brokers with an authorizer, after the mirror has lost READ on a topic with stranded records. */
import { afterAll, assert, beforeAll, it } from "vitest"
import type { GrantsReport } from "../../../src/commands/check/printAcls.ts"
import type { RetireReport } from "../../../src/commands/operate/retire.ts"
import { controlTopicName } from "../../../src/flow/control/controlLog.ts"
import { listStopping } from "../../../src/flow/findings/policy.ts"
import { fetchAcls } from "../../../src/sync/acls/aclRequests.ts"
import { READ, TOPIC_RESOURCE } from "../../../src/sync/acls/acl.ts"
import { createTopic, listTopics } from "../../kit/admin.ts"
import { versions } from "../../kit/paths.ts"
import { configureUser } from "../../kit/scram.ts"
import { asSuperUser, consume, onceover, produce, setAcls, startSecuredPair, writeFirstFile } from "./securedPair.ts"

let pair: Awaited<ReturnType<typeof startSecuredPair>>

beforeAll(async () => {
  pair = await startSecuredPair({ eastVersion: versions.kafka })
  const { east, runTools, west } = pair
  await runTools([east, west].flatMap((cluster) => ["admin", "mirror"].map((user) => configureUser(cluster, user))))
})
afterAll(() => pair?.stop())

/** Runs the commands that `check --print-acls` prints. */
const grant = async (...args: ReadonlyArray<string>): Promise<void> => {
  const { grants }: GrantsReport = JSON.parse(await onceover(0, ...args, "--json"))
  await pair.runTools(grants.map(({ command }) => command))
}

/** Returns the one finding that stops the command, and the command of its first remedy. */
const failToRetire = async (file: string) => {
  const { deleted, findingDetails, flow }: RetireReport = JSON.parse(
    await onceover(1, "retire", file, "--yes", "--json")
  )
  assert.isFalse(deleted)
  assert.isTrue((await listTopics(pair.west)).has(controlTopicName(flow)))
  const [finding, ...others] = listStopping(findingDetails)
  assert.isEmpty(others)
  return { ...finding!, remedy: finding!.remedies[0]!.command!.slice(1) }
}

it("keeps the flow's state, and its remedies bring the stranded records over", async () => {
  const { east, west } = pair
  await createTopic(east, "orders")
  await produce(east, "admin", "orders", "mirrored")
  const file = await writeFirstFile(pair)
  await grant("check", file, "--print-acls")
  await onceover(0, "run", file, "--until-caught-up")
  await produce(east, "admin", "orders", "stranded")
  await onceover(0, "promote", file, "--force")
  const reads = (await asSuperUser(east, fetchAcls))!.filter(({ operation, resourceName, resourceType }) =>
    resourceType === TOPIC_RESOURCE && operation === READ && !resourceName.startsWith("__onceover_")
  )
  await asSuperUser(east, (admin) => setAcls(admin, "DeleteAcls", reads))

  const unchecked = await failToRetire(file)
  assert.match(unchecked.message, /^could not check .* orders-0.* User:mirror lacks READ/)
  await grant(...unchecked.remedy)
  const stranded = await failToRetire(file)
  assert.strictEqual(stranded.code, "records-past-cut")
  await onceover(0, ...stranded.remedy)
  assert.deepStrictEqual(await consume(west, "admin", "reader", "orders"), ["mirrored", "stranded"])
  await onceover(0, "retire", file, "--yes")
})
