/** The flow selects a name whose target topic belongs to another team. Nothing changes the ACLs that match that topic. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { readFileSync, writeFileSync } from "node:fs"
import { describeAcl, toLiteral, TOPIC_RESOURCE } from "../../../../src/sync/acls/acl.ts"
import { AclIndex } from "../../../../src/sync/acls/authorizer.ts"
import { loadConfig } from "../../../../src/config/load.ts"
import { initFile } from "../../cli/initFile.ts"
import { runCommand } from "../../cli/runCommand.ts"
import { removeTopic } from "../../service/removeTopic.ts"
import { makeAccessWorld, syncOnce } from "./accessWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const LIVE = "offers"
const ON_EAST = [
  "ALLOW shop ALL topic o*",
  "ALLOW analyst READ topic *",
  `ALLOW billing READ topic ${LIVE}`,
  `DENY local READ topic ${LIVE}`,
  "DENY local WRITE topic of*"
]

const makeWorld = Effect.fnUntraced(function*(onInUse: string) {
  const { clusters, east, west } = yield* makeAccessWorld({}, ...ON_EAST)
  clusters.east.createTopic(LIVE)
  for (const topic of ["orders", LIVE]) clusters.append(topic, 0, "a")
  const file = yield* initFile(clusters)
  const text = readFileSync(file, "utf8")
  writeFileSync(file, text.replace(/^( +)replication\.policy:/m, `$1on.target.in.use: ${onInUse}\n$&`))
  const config = yield* loadConfig(file, {})
  const moveIn = (): void => {
    clusters.west.createTopic(LIVE)
    clusters.west.append(LIVE, 0, [{ value: "local" }])
    west.add(`ALLOW local ALL topic ${LIVE}`)
  }
  const listOnLive = () =>
    new AclIndex(west.list()).listCovering(toLiteral(TOPIC_RESOURCE, LIVE)).map(describeAcl).toSorted()
  const onceover = (line: string) => {
    const [command = "", ...options] = line.split(" ")
    return runCommand(command, file, ...options)
  }
  return { clusters, east, west, listOnLive, moveIn, onceover, sync: syncOnce(config), flow: config.flows[0]!.name }
})

describe("the ACLs of another team's topic stay as they are", () => {
  itVirtual.each(["fail", "continue"])(
    "through every command, with on.target.in.use: %s",
    (onInUse) =>
      Effect.gen(function*() {
        const { listOnLive, moveIn, onceover, sync, west } = yield* makeWorld(onInUse)
        moveIn()
        const before = listOnLive()
        const moves = [
          "promote --force",
          "resume",
          "promote --force",
          "reverse --allow topic-on-both-sides",
          "promote --to east"
        ]
        for (const line of ["run --until-caught-up", "pause", "resume", ...moves, "retire --yes --force"]) {
          yield* onceover(line)
          assert.deepStrictEqual(listOnLive(), before, line)
          yield* sync
          assert.deepStrictEqual(listOnLive(), before, `the sync after ${line}`)
        }
        assert.isTrue(west.allows("analyst READ topic orders"))
      })
  )

  itVirtual.each([false, true])(
    "if it has replaced a copy (source topic deleted: %s)",
    (isDeleted) =>
      Effect.gen(function*() {
        const { clusters, east, listOnLive, moveIn, onceover, sync } = yield* makeWorld("fail")
        yield* onceover("run --until-caught-up")
        yield* sync
        if (isDeleted) yield* removeTopic(clusters.east, LIVE)
        yield* removeTopic(clusters.west, LIVE)
        moveIn()
        const before = listOnLive()
        east.remove(`ALLOW billing READ topic ${LIVE}`)
        east.add(`ALLOW local WRITE topic ${LIVE}`, `ALLOW intern ALL topic ${LIVE}`)
        yield* sync
        assert.deepStrictEqual(listOnLive(), before)
      })
  )

  itVirtual("when promote --force restores deleted copies", () =>
    Effect.gen(function*() {
      const { clusters, listOnLive, moveIn, onceover, sync, west } = yield* makeWorld("continue")
      yield* onceover("run --until-caught-up")
      yield* sync
      yield* removeTopic(clusters.west, LIVE)
      moveIn()
      yield* onceover("run --until-caught-up")
      west.stored.clear()
      yield* onceover("promote --force")
      assert.deepStrictEqual(listOnLive(), [])
      assert.isTrue(west.allows("analyst READ topic orders"))
    }))
})
