import { readdirSync } from "node:fs"
import { join } from "node:path"
import { assert, it } from "vitest"
import { CATALOG, findDefinition, FINDING_CODES } from "../../../src/catalog/catalog.ts"
import { projectRoot } from "../../kit/paths.ts"

it("has each code of each file, and no file redefines another's", async () => {
  const folder = join(projectRoot, "src/catalog/codes")
  const modules = await Promise.all(readdirSync(folder).map((file) => import(join(folder, file))))
  const tables = modules.flatMap((module) => Object.entries(module).filter(([name]) => name.endsWith("_FINDINGS")))
  assert.deepStrictEqual(tables.flatMap(([, table]) => Object.keys(table)).sort(), FINDING_CODES)
})

it("has no trait that only one code sets", () => {
  const traits = Object.values(CATALOG).flatMap((definition) => Object.keys({ ...definition, ...definition.accept }))
  assert.isEmpty(traits.filter((trait) => traits.indexOf(trait) === traits.lastIndexOf(trait)))
})

it.each(["of-a-later-release", "constructor"])("has no definition of the stored code %s", (code) => {
  assert.isUndefined(findDefinition(code))
})
