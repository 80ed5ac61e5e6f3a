/** SIGHUP to a real process that mirrors between two in-memory clusters. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { once } from "node:events"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { type AddressInfo, createServer } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { stringify } from "yaml"
import { signalEarly, startCli } from "../../kit/cli.ts"
import { releasePorts, takePorts } from "../../kit/ports.ts"
import { makeFlowWorld } from "../service/flowWorld.ts"

it("SIGHUP at start-up ends a command that does not reload", async () => {
  const silent = createServer((socket) => socket.on("error", () => {}).resume()).listen(0, "127.0.0.1")
  await once(silent, "listening")
  const url = `http://127.0.0.1:${(silent.address() as AddressInfo).port}`
  const { code } = await startCli(["status", "--url", url], signalEarly("SIGHUP")).end
  silent.close()
  assert.isNull(code)
})

it.live(
  "SIGHUP reloads even at start-up, reports an invalid file and keeps mirroring, and then applies a valid one",
  () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld()
      for (const topic of ["orders", "audit"]) {
        world.east.createTopic(topic)
        world.append(topic, 0, "first")
      }
      const folder = mkdtempSync(join(tmpdir(), "onceover-reload-"))
      yield* Effect.addFinalizer(() => Effect.sync(() => rmSync(folder, { recursive: true })))
      const path = join(folder, "onceover.yaml")
      const clusters = Object.fromEntries([...(yield* world.config({})).clusters].map(([k, v]) => [k, v.settings]))
      const write = (settings: object) =>
        writeFileSync(
          path,
          stringify({ clusters, http: { listen: false }, flows: [{ source: "east", target: "west", ...settings }] })
        )
      const mirrored = (topic: string, count: number) => world.until(topic, () => world.values(topic).length >= count)
      write({ topics: ["orders"] })
      const ports = yield* Effect.acquireRelease(
        Effect.promise(() => takePorts(1)),
        (taken) => Effect.sync(() => releasePorts(taken))
      )
      const running = startCli(["run", path, "--listen", `127.0.0.1:${ports[0]}`], signalEarly("SIGHUP"))
      yield* Effect.addFinalizer(() => Effect.sync(() => running.signal("SIGKILL")))
      yield* mirrored("east.orders", 1)
      yield* Effect.promise(() => running.saw("no flow has changed"))

      write({ topicz: ["audit"] })
      running.signal("SIGHUP")
      yield* Effect.promise(() => running.saw("the previous configuration keeps running"))
      world.append("orders", 0, "second")
      yield* mirrored("east.orders", 2)

      write({ topics: ["orders", "audit"] })
      running.signal("SIGHUP")
      yield* mirrored("east.audit", 1)
      // --listen overrides the file, which turns the server off, and a reload does not count that as a change.
      assert.isTrue((yield* Effect.promise(() => fetch(`http://127.0.0.1:${ports[0]}/health/live`))).ok)
      running.signal("SIGTERM")
      const { code, out } = yield* Effect.promise(() => running.end)
      assert.strictEqual(code, 0)
      assert.include(out, "flows[0].topicz")
      assert.include(out, "restarted east->west")
      assert.notInclude(out, "restart the process to apply them")
      assert.deepStrictEqual(world.values("east.orders"), ["first", "second"])
    })
)
