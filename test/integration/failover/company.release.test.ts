import { it } from "vitest"
import { versions } from "../../kit/paths.ts"
import { runRoundTrip } from "./company/roundTrip.ts"

it.for(["init's", "minimal"] as const)(
  "an ordinary company moves there and back, and nothing needs attention (%s file)",
  (kind) => runRoundTrip(versions.kafka, "share", kind)
)
