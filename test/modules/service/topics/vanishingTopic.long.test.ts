/** The release suite deletes the topic during starts too. */
import { it } from "vitest"
import { assertNoOtherTopicWaits } from "./vanishingTopic.ts"

it("a source topic that disappears during its refill delays no other", () =>
  assertNoOtherTopicWaits("east", "a refill", "consumer"))
