/**
 * What lies in deploy/ fits the program: names of metrics and labels, paths, ports, times, configurations. That it
 * also fits the programs that read it (Prometheus, Helm, Kubernetes, systemd, Docker) is npm test -- deploy's to say.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { parse } from "yaml"
import { CATALOG, FINDING_CODES } from "../../src/catalog/catalog.ts"
import { parseCommandLine } from "../../src/cli/commandLine.ts"
import { SHUTDOWN_TIMEOUT_MS } from "../../src/config/flowSettings.ts"
import { type Instrument, INSTRUMENTS } from "../../src/metrics/instruments.ts"
import { updateAlertCodes } from "../../scripts/docs/alertCodes.ts"
import { metricsReference } from "../../scripts/docs/metricsReference.ts"
import { loadText } from "../kit/configFile.ts"
import { projectRoot } from "../kit/paths.ts"
import { SCENARIOS } from "./outages/scenarios.ts"
import { readAdapterRule } from "./scalingTests.ts"
import { raisesNoAlert } from "../../src/flow/status/problems.ts"

const read = (path: string): string => readFileSync(join(projectRoot, "deploy", path), "utf8")

interface Rule {
  readonly record?: string
  readonly alert?: string
  readonly expr: string
  readonly annotations?: Readonly<Record<string, string>>
}
const rules = (parse(read("prometheus/rules.yaml")) as { groups: ReadonlyArray<{ rules: ReadonlyArray<Rule> }> }).groups
  .flatMap((group) => group.rules)

interface Panel {
  readonly title: string
  readonly type: string
  readonly description?: string
  readonly targets?: ReadonlyArray<{ readonly expr: string; readonly legendFormat?: string }>
}
const panels = (JSON.parse(read("grafana/onceover.json")) as { panels: ReadonlyArray<Panel> }).panels

const RECORDED_LABELS = ["flow", "cluster", "role", "state", "cause", "pair"]

/** Labels by name of a metric as Prometheus has it, histograms by their parts. */
const exposed: ReadonlyMap<string, ReadonlySet<string>> = new Map([
  ...Object.entries<Instrument>(INSTRUMENTS).flatMap(([name, { kind, labels }]) => {
    const all = new Set(["flow", ...labels])
    return kind !== "histogram"
      ? [[name, all] as const]
      : [
        [`${name}_bucket`, new Set([...all, "le"])] as const,
        [`${name}_sum`, all] as const,
        [`${name}_count`, all] as const
      ]
  }),
  // The process's own are documented by the same page.
  ...[...metricsReference().matchAll(/^\| `((?:process|nodejs|onceover_build)[a-z_]*)` \|/gm)].map(([, name = ""]) =>
    [name, new Set(name === "onceover_build_info" ? ["version"] : [])] as const
  ),
  ...rules.flatMap(({ record }) => record === undefined ? [] : [[record, new Set(RECORDED_LABELS)] as const])
])

const namesIn = (expr: string): ReadonlyArray<string> =>
  [...expr.matchAll(/\b(?:onceover|process_|nodejs)[a-z0-9_:]*/g)].map(([name]) => name)

/** Matchers of labels, "metric{label=": the metric and the label. */
const matchersIn = (expr: string): ReadonlyArray<readonly [string, string]> =>
  [...expr.matchAll(/([a-z0-9_:]+)\{([^}]*)\}/g)].flatMap(([, name = "", inside = ""]) =>
    [...inside.matchAll(/([a-z_]+)\s*[=!]/g)].map(([, label = ""]) => [name, label] as const)
  )

const assertKnown = (expr: string, where: string): void => {
  for (const name of namesIn(expr)) assert.isTrue(exposed.has(name), `${where}: there is no metric ${name}`)
  for (const [name, label] of matchersIn(expr)) {
    assert.isTrue(exposed.get(name)?.has(label.replace(/^exported_/, "")), `${where}: ${name} has no label ${label}`)
  }
  const grouped = [...expr.matchAll(/(?:by|on) \(([^)]*)\)/g)].flatMap(([, inside = ""]) => inside.split(/,\s*/))
  const known = new Set([
    "instance",
    "job",
    ...expr.includes("ALERTS") ? ["alertname", "flow"] : [],
    ...namesIn(expr).flatMap((name) => [...exposed.get(name) ?? []])
  ])
  for (const label of grouped.filter(Boolean)) {
    assert.isTrue(known.has(label), `${where}: nothing here has the label ${label}`)
  }
}

describe("the alerts and the dashboard", () => {
  it("ask only for metrics and labels that there are", () => {
    for (const { alert, expr, record } of rules) assertKnown(expr, alert ?? record ?? "a rule")
    for (const { targets, title } of panels) for (const { expr } of targets ?? []) assertKnown(expr, title)
    assert.throws(() => assertKnown("rate(onceover_records_lost_total[5m])", "here"), /no metric/)
    assert.throws(() => assertKnown("onceover_lag_records{group=\"g\"}", "here"), /no label/)
    assert.throws(() => assertKnown("sum by (cluster) (onceover_lag_records)", "here"), /nothing here/)
  })

  it("are tested with series that the program still exports", () => {
    const scrapes = SCENARIOS.flatMap(({ phases }) => phases).flatMap(({ pods }) => Object.values(pods))
    for (const series of new Set(scrapes.flatMap(Object.keys))) assertKnown(series, "test/deploy/outages")
  })

  it("restore each label that Prometheus has renamed before they use it, or raise an alert about it", () => {
    const reported = rules.find(({ alert }) => alert === "OnceoverLabelRenamed")?.expr ?? ""
    const queries = [
      ...rules.map(({ expr }) => ({ expr, text: expr })),
      ...panels.flatMap(({ targets }) => targets ?? []).map(({ expr, legendFormat }) => ({
        expr,
        text: expr + legendFormat
      }))
    ]
    for (const { expr, text } of queries) {
      // A recorded series has the restored labels.
      const outsideRecorded = text.replaceAll(/onceover:[\w:]+\{[^}]*\}/g, "").replaceAll(/on \([^)]*\)/g, "")
      const used = namesIn(expr).flatMap((name) => name.startsWith("onceover_") ? [...exposed.get(name) ?? []] : [])
        .filter((label) => label !== "le" && new RegExp(`\\b${label}\\b`).test(outsideRecorded))
      for (const label of used) assert.include(expr + reported, `exported_${label}`, expr)
    }
  })

  it("never add up lag over processes, each of which reports the whole group's", () => {
    const all = [...rules, ...panels.flatMap(({ targets }) => targets ?? [])].map(({ expr }) => expr)
    const lags = all.filter((expr) => expr.includes("onceover_lag_records"))
    assert.isNotEmpty(lags)
    for (const expr of lags) assert.include(expr, "max by (flow, topic, partition) (onceover_lag_records")
  })

  it("say, for each alert, what it means and what to do, and each is in the rules' test", () => {
    const tested = read("prometheus/rules.test.yaml")
    for (const { alert, annotations } of rules) {
      if (alert === undefined) continue
      assert.isAbove(annotations?.["summary"]?.length ?? 0, 10, alert)
      assert.isAbove(annotations?.["description"]?.length ?? 0, 10, alert)
      assert.include(tested, alert)
    }
  })

  it("leave out exactly those risks of a failover that raise no alert, or that leave a flow ready", () => {
    const listLeftOut = (name: string) => {
      const expr = rules.find(({ alert }) => alert === name)?.expr ?? ""
      return [...expr.matchAll(/code![~=]"(.*?)"/g)].flatMap(([, codes = ""]) => codes.split("|"))
    }
    const silent = FINDING_CODES.filter(raisesNoAlert)
    assert.sameMembers(listLeftOut("OnceoverFailoverRisk"), silent)
    assert.sameMembers(listLeftOut("OnceoverFinding"), silent.filter((code) => !CATALOG[code].isForFailover))
    assert.sameMembers(listLeftOut("OnceoverCannotFailOver"), FINDING_CODES.filter((code) => CATALOG[code].leavesReady))
  })

  it("have the lists of codes that npm run docs generates", () => {
    const text = read("prometheus/rules.yaml")
    assert.strictEqual(updateAlertCodes(text.replaceAll(/code!~"[^"]*"/g, "code!~\"outdated\"")), text)
  })

  it("are the same in the chart", () => {
    const [inChart, original] = ["helm/onceover/files/rules.yaml", "prometheus/rules.yaml"].map((path) =>
      parse(read(path))
    )
    assert.deepStrictEqual(inChart, original, "the chart's rules are old; run npm run deploy:manifests")
  })

  it("show every metric of a flow somewhere", () => {
    const shown = new Set(panels.flatMap(({ targets }) => targets ?? []).flatMap(({ expr }) => namesIn(expr)))
    const missing = Object.keys(INSTRUMENTS).filter((name) => !shown.has(name) && !shown.has(`${name}_bucket`))
    assert.deepStrictEqual(missing, [])
  })
})

interface Container {
  readonly args: ReadonlyArray<string>
  readonly env: ReadonlyArray<{ readonly name: string; readonly value?: string }>
  readonly securityContext: unknown
  readonly startupProbe: { readonly httpGet: { readonly path: string } }
  readonly livenessProbe: { readonly httpGet: { readonly path: string } }
  readonly readinessProbe: { readonly httpGet: { readonly path: string } }
}
interface Manifest {
  readonly kind: string
  readonly data: Readonly<Record<string, string>>
  readonly spec: {
    readonly serviceName?: string
    readonly scaleTargetRef?: { readonly kind: string; readonly name: string }
    readonly template: {
      readonly metadata: { readonly annotations: Readonly<Record<string, string>> }
      readonly spec: {
        readonly terminationGracePeriodSeconds: number
        readonly securityContext: { readonly runAsNonRoot: boolean }
        readonly containers: ReadonlyArray<Container>
      }
    }
  }
  readonly metadata: { readonly name: string }
}
const manifests = (parse(read("kubernetes/onceover.yaml")) as { items: ReadonlyArray<Manifest> }).items
const manifest = (kind: string): Manifest => {
  const found = manifests.find((one) => one.kind === kind)
  if (found === undefined) throw new Error(`no ${kind}`)
  return found
}

interface Compose {
  readonly services: Readonly<Record<string, { readonly environment: Readonly<Record<string, string>> }>>
}

/** What connections and native clients take to close, beyond shutdown.timeout.ms (src/cli/process.ts). */
const CLOSING_SECONDS = 20

describe("the deployments", () => {
  it.effect("have configurations that onceover takes", () =>
    Effect.gen(function*() {
      for (
        const text of [read("docker/onceover.yaml"), manifest("ConfigMap").data["onceover.yaml"] ?? ""]
      ) {
        const { config, lines } = yield* loadText(text, { env: { INSTANCE_ID: "kafka.onceover-0" } })
        assert.deepStrictEqual(lines, [])
        assert.strictEqual(config?.instanceId, "kafka.onceover-0")
        assert.strictEqual(config?.http?.host, "::")
      }
    }))

  it("run a service that waits for its clusters, so that a restart during an outage does not end it", () => {
    const words = (pattern: RegExp, path: string) => pattern.exec(read(path))?.[1]?.match(/[^\s",]+/g) ?? []
    for (
      const args of [
        manifest("StatefulSet").spec.template.spec.containers[0]?.args ?? [],
        words(/^CMD \[(.*)\]$/m, "docker/Dockerfile"),
        words(/^ +command: \[(.*)\]$/m, "docker/compose.yaml"),
        words(/^ExecStart=\S+ (.*)$/m, "systemd/onceover.service")
      ]
    ) {
      assert.include(args, "--wait-for-clusters")
      assert.propertyVal(parseCommandLine(args), "command", "run")
    }
  })

  it("change the pods' template when the configuration in the manifests is edited", () => {
    const edited = parse(read("kubernetes/onceover.yaml").replace("- orders", "- refunds")) as {
      items: Array<Manifest>
    }
    const { template } = edited.items.find(({ kind }) => kind === "StatefulSet")!.spec
    assert.include(template.metadata.annotations["onceover/config"], "- refunds")
    assert.notInclude(read("kubernetes/onceover.yaml"), "subPath")
  })

  it("let only their namespace and Prometheus reach the pods", () => {
    const prometheus = { key: "app.kubernetes.io/name", operator: "In", values: ["prometheus", "prometheus-agent"] }
    assert.deepStrictEqual<unknown>(manifest("NetworkPolicy").spec, {
      podSelector: { matchLabels: { "app.kubernetes.io/name": "onceover", "app.kubernetes.io/instance": "onceover" } },
      policyTypes: ["Ingress"],
      ingress: [{
        from: [{ podSelector: {} }, { namespaceSelector: {}, podSelector: { matchExpressions: [prometheus] } }]
      }]
    })
  })

  it("give the service under systemd the file that a shell has, because the remedies name that file", () => {
    const unit = read("systemd/onceover.service")
    assert.match(unit, /^ExecStart=\S+ run \/etc\/onceover\/onceover.yaml /m)
    assert.notMatch(unit, /\/run\/|Credential|EnvironmentFile/)
  })

  it("give a stop more time than the service takes for one", () => {
    const least = SHUTDOWN_TIMEOUT_MS / 1000 + CLOSING_SECONDS
    const { spec } = manifest("StatefulSet").spec.template
    assert.isAbove(spec.terminationGracePeriodSeconds, least)
    assert.isAbove(Number(/stop_grace_period: (\d+)s/.exec(read("docker/compose.yaml"))?.[1]), least)
    assert.isAbove(Number(/TimeoutStopSec=(\d+)/.exec(read("systemd/onceover.service"))?.[1]), least)
    assert.include(readFileSync(join(projectRoot, "src/cli/process.ts"), "utf8"), "CLOSING_MS = 20_000")
  })

  it("give each process a distinct INSTANCE_ID that survives its replacement", () => {
    const [container] = manifest("StatefulSet").spec.template.spec.containers
    assert.strictEqual(container?.env.find(({ name }) => name === "INSTANCE_ID")?.value, "$(POD_NAMESPACE).$(POD_NAME)")
    assert.strictEqual(manifest("HorizontalPodAutoscaler").spec.scaleTargetRef?.kind, "StatefulSet")
    assert.include(read("docker/compose.yaml"), "INSTANCE_ID: compose-1")
    assert.include(read("systemd/onceover.service"), "INSTANCE_ID=%H")
  })

  it("scale by the metric that the adapter's rule provides, and only after it has left out a stalled topic", () => {
    const { metricsQuery, name } = readAdapterRule()
    assertKnown(metricsQuery, "the adapter's rule")
    const { behavior, metrics } = manifest("HorizontalPodAutoscaler").spec
    assert.deepStrictEqual(metrics.map(({ external }) => external.metric.name), [name.as])
    const windows = [...metricsQuery.matchAll(/\[(\d+)m\]/g)].map(([, minutes]) => 60 * Number(minutes))
    assert.isNotEmpty(windows)
    assert.isAbove(behavior.scaleUp.stabilizationWindowSeconds, Math.max(...windows))
  })

  it("try onceover on two clusters, each with an id of its own that Kafka takes", () => {
    const { services } = parse(read("docker/compose.yaml"), { merge: true }) as Compose
    const ids = ["east", "west"].map((name) => services[name]?.environment["CLUSTER_ID"] ?? "")
    assert.notStrictEqual(ids[0], ids[1])
    for (const id of ids) {
      const bytes = Buffer.from(id, "base64url")
      assert.deepStrictEqual([bytes.length, bytes.toString("base64url")], [16, id])
    }
  })

  it("install no package by its name: onceover is in no registry, and a stranger's might be there", () => {
    for (const path of ["systemd/onceover.service", "README.md", "docker/Dockerfile"]) {
      assert.notMatch(read(path), /npm install .*\sonceover\b(?![-.])/)
    }
  })

  it("start the image through bin/onceover, which sets up Node and the allocators, and put it on the PATH", () => {
    const image = read("docker/Dockerfile")
    assert.include(image, `ENTRYPOINT ["/usr/bin/tini", "-s", "--", "/opt/onceover/bin/onceover"]`)
    assert.include(image, "ln -s /opt/onceover/bin/onceover /usr/local/bin/onceover")
    assert.include(read("../.dockerignore"), "!bin/onceover\n")
  })

  it("run without root, write nothing to their image, and ask the paths that are served", () => {
    const { spec } = manifest("StatefulSet").spec.template
    const [container] = spec.containers
    assert.isTrue(spec.securityContext.runAsNonRoot)
    assert.deepInclude(container?.securityContext, { readOnlyRootFilesystem: true, allowPrivilegeEscalation: false })
    assert.deepStrictEqual(
      [container?.startupProbe, container?.livenessProbe, container?.readinessProbe].map((probe) =>
        probe?.httpGet.path
      ),
      ["/health/live", "/health/live", "/health/ready"]
    )
    const image = read("docker/Dockerfile")
    assert.match(image, /^USER 1000:1000$/m)
    assert.include(image, "/health/live")
    assert.match(read("docker/compose.yaml"), /read_only: true/)
  })
})
