/** Runs the flow until SIGTERM or SIGINT. Start it with: SOURCE=east-1:9092 TARGET=west-1:9092 node main.mts */
import { Config, Effect, Layer } from "effect"
import { Mirror } from "onceover"
import { Customers, makeMirrorLayer } from "./flow.mts"

const TIERS = new Map([["alice", "gold"], ["bob", "silver"]])

/** Stands in for a database. */
const customers = Layer.succeed(Customers, {
  findTier: (customer) => Effect.delay(Effect.succeed(TIERS.get(customer) ?? "unknown"), "5 millis")
})

const program = Effect.gen(function*() {
  const mirror = makeMirrorLayer(yield* Config.String("SOURCE"), yield* Config.String("TARGET"))
  // `ended` fails if the flow stops for a reason that needs an operator. A record on which the transform fails blocks only its
  // partition, which the log and `status` show.
  yield* Mirror.use(({ ended }) => ended).pipe(Effect.provide(Layer.provide(mirror, customers)))
})

const terminated = Effect.callback<void>((resume) => {
  for (const signal of ["SIGTERM", "SIGINT"]) process.once(signal, () => resume(Effect.void))
})

// The signal interrupts the program, and the race waits until the flow has stopped. NodeRuntime.runMain does the same.
await Effect.runPromise(Effect.raceFirst(program, terminated))
