import { it } from "vitest"
import { assertNoOtherTopicWaits } from "./vanishingTopic.ts"

it.each(
  [
    ["east", "the first start", "share"],
    ["west", "the first start", "share"],
    ["east", "the first start", "equal"],
    ["west", "the first start", "equal"],
    ["east", "a start with a refill", "share"],
    ["west", "a start with a refill", "share"]
  ] as const
)("a topic that disappears on %s during %s delays no other (%s)", assertNoOtherTopicWaits)
