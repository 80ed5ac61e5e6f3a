/** test/integration/mirror/placement.release.test.ts compares the partitions with those that the producers themselves choose. */
import { assert, it } from "vitest"
import { murmur2 } from "../../../../src/kafka/wire/partitioners.ts"

it("hashes keys as Kafka's Utils.murmur2 does", () => {
  const expected = { "21": -973932308, "foobar": -790332482, "a-little-bit-long-string": -985981536, "abc": 479470107 }
  for (const [key, hash] of Object.entries(expected)) assert.strictEqual(murmur2(Buffer.from(key)), hash & 0x7fff_ffff)
})
