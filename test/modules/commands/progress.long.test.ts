/** Every command shows true progress once it has worked for five seconds, and none before. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { inStep, openStepDetail, showProgress } from "../../../src/commands/progress.ts"
import { itVirtual } from "../../kit/virtualTime.ts"
import { makeOperatedWorld, runWords } from "./operator.ts"

const listProgress = (err: string): ReadonlyArray<string> => err.split("\n").filter((line) => line.includes("still "))

describe("the progress of a command", () => {
  itVirtual("names the step that runs, and is printed less often after a minute", () =>
    Effect.gen(function*() {
      const lines: Array<string> = []
      const count = Effect.flatMap(openStepDetail, (setDetail) => {
        setDetail("1 of 2")
        return Effect.sleep(5_500)
      })
      const work = Effect.andThen(inStep("counting")(count), Effect.sleep("100 seconds"))
      yield* showProgress((line) => void lines.push(line))(work)
      assert.deepStrictEqual(
        [...lines.slice(0, 2), ...lines.slice(-2)],
        [
          "still counting after 5 s: 1 of 2",
          "still working after 10 s",
          "still working after 60 s",
          "still working after 90 s"
        ]
      )
    }))

  itVirtual.each(["check", "verify", "plan", "retire"])(
    "is shown by %s only if the clusters are slow",
    (command) =>
      Effect.gen(function*() {
        const { catchUp, toWords, west } = yield* makeOperatedWorld()
        yield* catchUp
        assert.deepStrictEqual(listProgress((yield* runWords(toWords(command))).err), [])
        west.faults(() => ({ kind: "delay", requestMs: 500, responseMs: 500 }))
        const { err, out } = yield* runWords(toWords(`${command} --json`))
        assert.match(listProgress(err)[0] ?? "", /^onceover: still .+ after 5 s/)
        assert.isObject(JSON.parse(out))
      })
  )

  itVirtual.each(["verify --incremental", "promote --dry-run"])(
    "counts in %s up to the number of partitions",
    (line) =>
      Effect.gen(function*() {
        const { append, catchUp, east, toWords } = yield* makeOperatedWorld()
        east.createTopic("clicks", { partitions: 11 })
        // Smaller records would share one Fetch, and end before any progress is shown.
        const values = ["v".repeat(200_000)]
        const write = Effect.suspend(() => {
          for (let partition = 0; partition < 11; partition++) append("clicks", partition, ...values)
          return catchUp
        })
        yield* write
        yield* runWords(toWords("verify --incremental"))
        yield* write
        let fetches = 0
        east.faults(({ apiName }) =>
          apiName === "Fetch" ? { kind: "delay", requestMs: Math.min(2_000 * ++fetches, 20_000), responseMs: 0 } : null
        )
        const { code, err, out } = yield* runWords(toWords(line))
        assert.strictEqual(code, 0, err + out)
        const lines = listProgress(err)
        const counts = lines.flatMap((one) => {
          const found = /(\d+) of (\d+) partitions compared, [\d,]+ offsets? read, about (\d+)%$/.exec(one)
          return found === null ? [] : [found.slice(1).map(Number)]
        })
        assert.isNotEmpty(counts, lines.join("\n"))
        for (const [compared, all, percent] of counts) {
          assert.deepStrictEqual([all, compared! <= 12, percent! < 100 || compared === 12], [12, true, true])
        }
        assert.isAbove(counts.at(-1)![2]!, counts[0]![2]!, lines.join("\n"))
      })
  )
})
