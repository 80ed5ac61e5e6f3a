import { it } from "vitest"
import { runRoundTrip } from "../integration/failover/company/roundTrip.ts"
import { versions } from "../kit/paths.ts"

it("an ordinary company on Kafka 3 moves there and back, and nothing needs attention", () =>
  runRoundTrip(versions.kafkaOld, "consumer"))
