/** A few seeds of the oracle, with the readers that need only Node. seeds.fresh.test.ts adds the real ones. */
import { assert, it } from "vitest"
import { makeLocalReader, ORACLE_FORMATS, type OracleFormat, runOracle } from "./oracle.ts"

it.each(Object.keys(ORACLE_FORMATS) as Array<OracleFormat>)(
  "in %s, a masked copy is valid and has no planted marker",
  async (format) => {
    const { copies, failures, problems } = await runOracle(format, 1, 60, [makeLocalReader(format)])
    assert.deepStrictEqual(problems, [])
    assert.isAbove(copies, 5 * failures)
  }
)
