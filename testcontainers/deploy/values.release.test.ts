/** What the chart makes of its values, and what it says about those that it rejects. Needs only helm. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, assert, describe, it } from "vitest"
import { parse, parseAllDocuments, stringify } from "yaml"
import { CHART, KUBERNETES } from "../../scripts/deployManifests.ts"
import { minimal, type Plain } from "../../test/kit/configFile.ts"
import { projectRoot } from "../../test/kit/paths.ts"
import { attempt } from "./command.ts"
import type { Pod } from "./namespace.ts"

const folder = mkdtempSync(join(tmpdir(), "onceover-values-"))
afterAll(() => rmSync(folder, { recursive: true }))

const read = (path: string): string => readFileSync(join(projectRoot, path), "utf8")

interface Rendered {
  readonly kind: string
  readonly metadata: { readonly labels: Plain }
  readonly data: Readonly<Record<string, string>>
  readonly spec: { readonly template: Pod }
}

const runHelm = (values: Plain) => {
  const file = join(folder, "values.json")
  writeFileSync(file, JSON.stringify(values))
  return attempt("helm", ["template", "onceover", CHART, "-n", "kafka", "-f", file, "--kube-version", KUBERNETES])
}

const render = async (values: Plain) => {
  const { code, stderr, stdout } = await runHelm("configFile" in values ? values : { config: minimal(), ...values })
  assert.strictEqual(code, 0, stderr)
  const objects = new Map(parseAllDocuments(stdout).map((one) => one.toJS() as Rendered).map((one) => [one.kind, one]))
  const pod = objects.get("StatefulSet")?.spec.template ?? assert.fail(stdout)
  return {
    objects,
    pod,
    container: pod.spec.containers[0],
    file: objects.get("ConfigMap")?.data["onceover.yaml"] ?? ""
  }
}

const OWN_SETTINGS = {
  "instance.id": "${env:INSTANCE_ID}",
  http: { listen: "[::]:8080" },
  log: { format: "json" },
  "shutdown.timeout.ms": 30_000
}

describe("configFile", () => {
  const TEXT = `# {{ mine }}\n${stringify(minimal({}, { "topic.start": { "z.*": "earliest", ".*": "latest" } }))}`

  it.each([
    ["a file", TEXT],
    ["a file without a final line break", TEXT.trimEnd()],
    ["a file from Windows", `\ufeff---\n${TEXT}`.replaceAll("\n", "\r\n")],
    ["a file that has some of the chart's settings", read("examples/recovery.yaml")]
  ])("keeps %s as it is, and appends the chart's settings", async (_, configFile) => {
    const { file } = await render({ configFile })
    assert.strictEqual(file.slice(0, configFile.length), configFile)
    assert.deepStrictEqual(parse(file), { ...parse(configFile), ...OWN_SETTINGS })
  })

  it("changes the pods' template when it changes", async () => {
    const [before, after] = [
      await render({ configFile: TEXT }),
      await render({ configFile: TEXT.replace("z.*", "y.*") })
    ]
    assert.notDeepEqual(after.pod.metadata.annotations, before.pod.metadata.annotations)
  })
})

describe("the chart", () => {
  it("has the supplied rules as a PrometheusRule, if that is enabled", async () => {
    assert.isFalse((await render({})).objects.has("PrometheusRule"))
    const { objects } = await render({ prometheusRule: { enabled: true, labels: { release: "monitoring" } } })
    assert.deepStrictEqual(objects.get("PrometheusRule")?.spec, parse(read("deploy/prometheus/rules.yaml")))
    assert.propertyVal(objects.get("PrometheusRule")?.metadata.labels, "release", "monitoring")
  })

  it("changes one timing of a probe, and keeps the others", async () => {
    const { container } = await render({ livenessProbe: { failureThreshold: 12 } })
    assert.include(container.livenessProbe, { failureThreshold: 12, periodSeconds: 10, timeoutSeconds: 5 })
    assert.strictEqual(container.livenessProbe?.httpGet.path, "/health/live")
  })

  it("begins the instance ids with the prefix", async () => {
    const { container } = await render({ instanceIdPrefix: "dublin" })
    assert.deepInclude(container.env, { name: "INSTANCE_ID", value: "dublin.$(POD_NAMESPACE).$(POD_NAME)" })
  })

  it("spreads the pods unless the user has a rule for that", async () => {
    const readAffinity = async (values: Plain) => (await render(values)).pod.spec.affinity
    assert.hasAllKeys(await readAffinity({ affinity: { nodeAffinity: {} } }), ["nodeAffinity", "podAntiAffinity"])
    assert.deepStrictEqual(await readAffinity({ affinity: { podAntiAffinity: {} } }), { podAntiAffinity: {} })
    assert.isUndefined(await readAffinity({ topologySpreadConstraints: [{ maxSkew: 1 }] }))
  })

  const NESTED = [{ name: "own", mountPath: "/etc/onceover/east.properties", subPath: "east" }]

  it("mounts its files one by one if the user mounts a file beside them", async () => {
    const { container } = await render({ extraVolumeMounts: NESTED, files: { "a.mjs": "" } })
    const paths = container.volumeMounts.map(({ mountPath }) => mountPath.replace("/etc/onceover/", ""))
    assert.deepStrictEqual(paths, ["onceover.yaml", "a.mjs", "/tmp", "east.properties"])
  })

  const config = minimal()
  const configFile = stringify(config)

  it.each<[Plain, string]>([
    [{}, "config.clusters is missing"],
    [{ config: { ...config, flows: [] } }, "config.flows is missing"],
    [{ config: minimal({ "instance.id": "one" }) }, "config.instance.id is set"],
    [{ config: minimal({ http: { listen: false } }) }, "config.http is set"],
    [{ config: minimal({ "shutdown.timeout.ms": 90_000 }) }, "config.shutdown.timeout.ms is set"],
    [{ config: minimal({}, { "shutdown.timeout.ms": 90_000 }) }, "config.flows[0].shutdown.timeout.ms is set"],
    [{ configFile: `${configFile}instance.id: one` }, "configFile: instance.id is set"],
    [{ configFile: "onceover.yaml" }, "configFile is not a YAML map"],
    [{ configFile: "clusters = a, b\na->b.enabled = true\n" }, "import-mm2"],
    [{ configFile: JSON.stringify(config) }, "configFile: the chart cannot append"],
    [{ configFile: `${configFile}---\n` }, "configFile: the chart cannot append"],
    [{ configFile, config: { log: { level: "debug" } } }, "config.log is set, but configFile"],
    [{ config, files: { "onceover.yaml": "" } }, `files has the key "onceover.yaml"`],
    [{ config, files: { "lib/mask.mjs": "" } }, `files has the key "lib/mask.mjs"`],
    [
      { config, secretFiles: ["clients"], extraVolumeMounts: NESTED },
      "extraVolumeMounts has the file /etc/onceover/east"
    ],
    [{ config, instanceIdPrefix: "eu west" }, "instanceIdPrefix"],
    [{ config, instanceIdPrefix: "x".repeat(90) }, "shorten instanceIdPrefix"],
    [{ config, livenessProbe: { periodSecs: 1 } }, "periodSecs"],
    [{ config, replicaCount: 3 }, "replicaCount"],
    [{ config, serviceAccount: { annotations: { a: "b" } } }, "serviceAccount.annotations needs"],
    [{ config: minimal(), autoscaling: { lagPerPod: 1 } }, "autoscaling.lagPerPod is set, but this chart scales by"]
  ])("names the value that it rejects: %j", async (values, message) => {
    const { code, stderr } = await runHelm(values)
    assert.notStrictEqual(code, 0)
    assert.include(stderr, message)
  })
})
