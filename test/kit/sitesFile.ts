/** The file of the guide "Collect from many sites", which a test edits as the guide's reader does. */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { parse, stringify } from "yaml"
import type { Plain } from "./configFile.ts"
import { projectRoot } from "./paths.ts"

export const SITES_GUIDE = "docs/guides/many-sites.md"

interface Content {
  clusters: Record<string, Plain>
  flows: Array<Record<string, unknown>>
}

const readExample = (): Content => {
  const [, yaml = ""] = /^```yaml\n([^]*?)^```/m.exec(readFileSync(join(projectRoot, SITES_GUIDE), "utf8")) ?? []
  return parse(yaml, { merge: true })
}

/** The file starts without shops. `top` is added to it. Each change is written at once. */
export const openSitesFile = (path: string, central: string, top: Plain = {}) => {
  const shopFlows = JSON.stringify(readExample().flows.filter(({ name }) => String(name).startsWith("shop1-")))
  const content: Content = { clusters: { central: { "bootstrap.servers": central } }, flows: [] }
  const save = () => writeFileSync(path, stringify({ ...top, ...content }))
  return {
    addShop: (shop: string, bootstrap: string): void => {
      content.clusters[shop] = { "bootstrap.servers": bootstrap }
      content.flows.push(...JSON.parse(shopFlows.replaceAll("shop1", shop)))
      save()
    },
    removeShop: (shop: string): void => {
      delete content.clusters[shop]
      content.flows = content.flows.filter(({ source, target }) => source !== shop && target !== shop)
      save()
    },
    /** A setting that is undefined is removed. */
    configure: (flows: ReadonlyArray<string>, settings: Plain): void => {
      for (const flow of content.flows) if (flows.includes(String(flow["name"]))) Object.assign(flow, settings)
      save()
    }
  }
}

export const listShopFlows = (shop: string): ReadonlyArray<string> => [`${shop}-sales`, `${shop}-prices`]

/** The value of a sale, and that of its copy, which has no card number. */
export const makeSale = (shop: string, id: number) => ({
  original: JSON.stringify({ id, shop, total: 5, card: "4111111111111111" }),
  copy: JSON.stringify({ id, shop, total: 5 })
})
