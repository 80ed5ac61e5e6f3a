/** The generated files of deploy/: the chart's copy of the alert rules, and the manifests for use without Helm. */
import { spawnSync } from "node:child_process"
import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { minutes, root } from "./stages.ts"

export const KUBERNETES = "1.31"
export const CHART = "deploy/helm/onceover"
export const MANIFESTS = join(root, "deploy/kubernetes/onceover.yaml")

export const renderChart = (helm: string, ...args: ReadonlyArray<string>): string => {
  const { status, stderr, stdout } = spawnSync(helm, ["template", ...args, "--kube-version", KUBERNETES], {
    cwd: root,
    encoding: "utf8",
    timeout: minutes(1)
  })
  if (status !== 0) throw new Error(`helm template ${args.join(" ")}: ${stderr}`)
  return stdout
}

/** Helm reads no file outside a chart, and an npm package cannot hold a symbolic link. */
export const writeChartRules = (): void => {
  const rules = readFileSync(join(root, "deploy/prometheus/rules.yaml"), "utf8")
  const head = "# npm run deploy:manifests copies these rules from deploy/prometheus/rules.yaml.\n"
  mkdirSync(join(root, CHART, "files"), { recursive: true })
  writeFileSync(join(root, CHART, "files/rules.yaml"), head + rules.slice(rules.search(/^groups:/m)))
}

const HEAD = `# onceover on Kubernetes without Helm: kubectl -n kafka apply -f deploy/kubernetes/onceover.yaml
#
# Made from the chart (deploy/helm/onceover) by npm run deploy:manifests. Change the image, the namespace that the HPA's
# selector names, and the configuration. Without an adapter for the lag (deploy/README.md), leave out the
# HorizontalPodAutoscaler and set spec.replicas.
#
# Keep the objects in this one list. The pods have the configuration (&config) as an annotation, so applying a change replaces them.
# Keep secrets out of the configuration, because everyone who may read a pod can read that annotation.
apiVersion: v1
kind: List
items:
`

/** The chart's objects, without what only Helm needs. */
const renderObjects = (helm: string): string =>
  renderChart(helm, "onceover", CHART, "-n", "kafka", "-f", join(CHART, "manifest-values.yaml"))
    .replaceAll(/^(?:.*helm\.sh\/chart.*|.*managed-by: Helm|# Source.*|)\n/gm, "")

/** Nothing would update the chart's checksum when a user edits the file, so a YAML alias takes its place. */
export const renderManifests = (helm: string): string => {
  const objects = renderObjects(helm)
    .replace("onceover.yaml: |", "onceover.yaml: &config |")
    .replace(/checksum\/config: \w+/, "onceover/config: *config")
    .split("---\n").slice(1)
  return HEAD + objects.map((object) => `- ${object.trimEnd().replaceAll("\n", "\n  ")}\n`).join("\n")
}
