/**
 * `npm test -- deploy`: what lies in deploy/, read by the programs that it is for, closed by "N passed, N failed".
 * What can be checked without them is checked by npm test (test/deploy). `--manifests` (npm run deploy:manifests)
 * writes the generated files instead. Arguments select parts: `files`, `unit`, `cluster`, `image`, `pods`, `host`.
 */
import { execFileSync, spawnSync } from "node:child_process"
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { delimiter, dirname, join } from "node:path"
import { parse, stringify } from "yaml"
import { renderRuleTests } from "../test/deploy/outages/ruleTests.ts"
import { renderScalingTests } from "../test/deploy/scalingTests.ts"
import { CHART, KUBERNETES, MANIFESTS, renderChart, renderManifests, writeChartRules } from "./deployManifests.ts"
import { compose, controlPlane, helm, kubernetesValidate, promtool, quiet, systemdAnalyze } from "./deployTools.ts"
import { close, type Count, minutes, reportNotRun, root, run, tests, toCount } from "./stages.ts"

const counts: Array<Count> = []
const record = (passed: boolean): void => void counts.push(toCount(passed))
const check = (name: string, command: string, ...args: ReadonlyArray<string>): void =>
  record(run(name, command, args, minutes(5)))

const runTests = (name: string, file: string): void => {
  const args = ["--config", join(root, "testcontainers/deploy/vitest.config.ts"), file]
  counts.push(tests({ name, args, timeout: minutes(20), chosen: false }))
}

const addToPath = (folder: string): void => void (process.env["PATH"] = `${folder}${delimiter}${process.env["PATH"]}`)

/** The chart in its shapes, and what it makes. */
const kubernetes = (work: string): void => {
  const path = helm()
  const validate = kubernetesValidate()
  // The validator reads no List.
  const { items } = parse(readFileSync(MANIFESTS, "utf8")) as { readonly items: ReadonlyArray<unknown> }
  const plain = join(work, "plain.yaml")
  writeFileSync(plain, items.map((item) => stringify(item)).join("---\n"))
  const manifests = [plain]
  if (path !== null) {
    const values = ["-f", join(CHART, "ci-values.yaml")]
    check("helm lint", path, "lint", CHART, ...values, "--strict", "--kube-version", KUBERNETES)
    for (const workload of ["StatefulSet", "Deployment"]) {
      for (const enabled of [true, false]) {
        const file = join(work, `${workload}-${enabled}.yaml`)
        const sets = [
          "workload=" + workload,
          ...["autoscaling", "podMonitor", "prometheusRule", "podDisruptionBudget"].map((part) =>
            `${part}.enabled=${enabled}`
          )
        ]
        writeFileSync(file, renderChart(path, "mirror", CHART, "-n", "kafka", ...values, "--set", sets.join(",")))
        manifests.push(file)
      }
    }
    console.log("\n== the manifests are what the chart makes")
    const same = renderManifests(path) === readFileSync(MANIFESTS, "utf8")
    if (!same) console.error("deploy/kubernetes/onceover.yaml is old: npm run deploy:manifests")
    record(same)
    addToPath(dirname(path))
    runTests("the chart's values", "values.release.test.ts")
  }
  if (validate !== null) check("Kubernetes's schemas", validate, "--strict", "-k", KUBERNETES, ...manifests)
}

/** With a program that is there in the place of ours: systemd looks whether it is. */
const systemd = (work: string): void => {
  const path = systemdAnalyze()
  if (path === null) return
  const unit = join(work, "onceover.service")
  const text = readFileSync(join(root, "deploy/systemd/onceover.service"), "utf8")
  writeFileSync(unit, text.replaceAll("/opt/onceover/bin/onceover", "/bin/true"))
  check("systemd-analyze verify", path, "verify", unit)
  check("systemd-analyze security", path, "security", "--offline=true", "--threshold=25", "--no-pager", unit)
}

const files = (): void => {
  const work = mkdtempSync(join(tmpdir(), "onceover-deploy-"))
  try {
    const prometheus = promtool()
    if (prometheus !== null) {
      check("promtool check", prometheus, "check", "rules", "deploy/prometheus/rules.yaml")
      check("promtool test", prometheus, "test", "rules", "deploy/prometheus/rules.test.yaml")
      const outages = join(work, "outages.test.yaml")
      writeFileSync(outages, renderRuleTests())
      check("promtool test of outages, with the dashboard's first row", prometheus, "test", "rules", outages)
      const scaling = join(work, "scaling.test.yaml")
      writeFileSync(scaling, renderScalingTests())
      check("promtool test of the autoscaler's metric", prometheus, "test", "rules", scaling)
    }
    kubernetes(work)
    systemd(work)
    const [command, ...first] = compose() ?? []
    if (command !== undefined) check("compose", command, ...first, "-f", "deploy/docker/compose.yaml", "config", "-q")
  } finally {
    rmSync(work, { recursive: true, force: true })
  }
}

const unit = (): void => {
  const hasNamespaces = spawnSync("unshare", ["--map-root-user", "--mount", "true"]).status === 0
  if (hasNamespaces && systemdAnalyze() !== null) {
    runTests("the examples under the unit's restrictions", "unit.release.test.ts")
  } else reportNotRun("the tests of the unit's restrictions", "they need systemd-analyze and user namespaces")
}

const prepareControlPlane = (): boolean => {
  const bin = controlPlane()
  if (bin === null) {
    reportNotRun("the tests that install the chart", "micromamba is missing, or cannot fetch Kubernetes")
  } else addToPath(bin)
  return bin !== null
}

const cluster = (): void => {
  if (prepareControlPlane()) runTests("the chart on an API server", "chart.release.test.ts")
}

const docker = (...args: ReadonlyArray<string>): boolean => quiet("docker", args, { timeout: minutes(3) })

/** The Dockerfile's base image or the one in NODE_IMAGE, and a stand-in if that cannot be pulled. */
const findBaseImage = (): string | null => {
  const base = process.env["NODE_IMAGE"] ?? "node:26-bookworm-slim"
  const standIn = "onceover/node-stand-in"
  const present = [base, standIn].find((name) => docker("image", "inspect", name))
  if (present !== undefined) return present
  if (docker("pull", base)) return base
  const script = "testcontainers/deploy/node-stand-in.sh"
  return run(`${base} cannot be pulled: building a stand-in`, "sh", [script, standIn], minutes(15)) ? standIn : null
}

/** The files that .dockerignore lets into the build, as a clone has them under umask 077. */
const copyClosedContext = (folder: string): void => {
  const included = readFileSync(join(root, ".dockerignore"), "utf8").match(/(?<=^!).+/gm) ?? []
  for (const path of included) cpSync(join(root, path), join(folder, path), { recursive: true })
  cpSync(join(root, "deploy/docker/Dockerfile"), join(folder, "Dockerfile"))
  execFileSync("chmod", ["-R", "go=", folder])
}

const buildImage = (): boolean => {
  const base = docker("version") ? findBaseImage() : null
  if (base === null) {
    reportNotRun("the tests of the image", "no Docker engine runs, or it has no base image (NODE_IMAGE names another)")
    return false
  }
  // The image is kept, so that the next build reuses its layers.
  const tag = "onceover/test"
  const context = mkdtempSync(join(tmpdir(), "onceover-context-"))
  try {
    copyClosedContext(context)
    const args = ["build", "--network=host", `--build-arg=NODE_IMAGE=${base}`, "-t", tag, context]
    const isBuilt = run("docker build", "docker", args, minutes(30))
    record(isBuilt)
    process.env["ONCEOVER_TEST_IMAGE"] = tag
    return isBuilt
  } finally {
    rmSync(context, { recursive: true, force: true })
  }
}

let isImageBuilt: boolean | undefined
const prepareImage = (): boolean => isImageBuilt ??= buildImage()

const image = (): void => {
  if (prepareImage()) runTests("the image between real brokers", "image.release.test.ts")
}

const pods = (): void => {
  if (prepareControlPlane() && prepareImage()) runTests("the chart's pods between real brokers", "pods.release.test.ts")
}

const host = (): void => {
  if (prepareImage()) runTests("a host with the systemd unit", "host.release.test.ts")
}

const PARTS: ReadonlyMap<string, () => void> = new Map(Object.entries({ files, unit, cluster, image, pods, host }))

const main = (args: ReadonlyArray<string>): void => {
  if (args.includes("--manifests")) {
    writeChartRules()
    const path = helm()
    if (path === null) return close([{ passed: 0, failed: 1 }])
    return writeFileSync(MANIFESTS, renderManifests(path))
  }
  const unknown = args.find((name) => !PARTS.has(name))
  if (unknown !== undefined) {
    throw new Error(`there is no part ${unknown}; the parts are ${[...PARTS.keys()].join(", ")}`)
  }
  if (args.length === 0) PARTS.forEach((part) => part())
  for (const [name, part] of PARTS) {
    if (!args.includes(name)) continue
    const before = counts.length
    part()
    // A part that was named must not be skipped for lack of its tools.
    if (counts.length === before) record(false)
  }
  close(counts)
}

main(process.argv.slice(2))
