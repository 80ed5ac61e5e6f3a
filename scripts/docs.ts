/** `npm run docs`: writes the generated pages, the README's chart and the codes in the alert rules. Tests fail if they are out of date. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { publishFigures } from "../bench/publish.ts"
import { writeChartRules } from "./deployManifests.ts"
import { updateAlertCodes } from "./docs/alertCodes.ts"
import { configurationReference } from "./docs/configReference.ts"
import { renderConfigSchema } from "./docs/configSchema.ts"
import { findingsReference } from "./docs/findingsReference.ts"
import { metricsReference } from "./docs/metricsReference.ts"

const folder = new URL("../docs/reference/", import.meta.url)
mkdirSync(folder, { recursive: true })
writeFileSync(new URL("configuration.md", folder), configurationReference())
writeFileSync(new URL("../onceover.schema.json", import.meta.url), renderConfigSchema())
writeFileSync(new URL("findings.md", folder), findingsReference())
writeFileSync(new URL("metrics.md", folder), metricsReference())
publishFigures((pages) => pages)

const rules = new URL("../deploy/prometheus/rules.yaml", import.meta.url)
writeFileSync(rules, updateAlertCodes(readFileSync(rules, "utf8")))
writeChartRules()
