/** The chart and job.sh against a real API server and its controllers, in namespaces that enforce Pod Security `restricted`. */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, assert, beforeAll, describe, it } from "vitest"
import { COMMITS } from "../../test/kit/releases.ts"
import { attempt, succeed } from "./command.ts"
import { type ControlPlane, startControlPlane } from "./controlPlane.ts"
import { createNamespace, exited, type Pod, running, waitFor } from "./namespace.ts"

const CHART = "deploy/helm/onceover"
/** The fullnameOverride of ci-values.yaml. */
const NAME = "standby"

let plane: ControlPlane
beforeAll(async () => {
  plane = await startControlPlane()
  await succeed("kubectl", ["create", "priorityclass", "high", "--value=1000"], plane.env)
})
afterAll(() => plane?.stop())

/** A new namespace, and the tools pointed at it. */
const openNamespace = async (namespace: string) => {
  const { kubectl, listPods, report } = await createNamespace(plane, namespace)
  return {
    kubectl,
    report,
    /** With every option of ci-values.yaml, except those that need an operator. */
    deploy: (...args: ReadonlyArray<string>) =>
      succeed("helm", [
        ...["upgrade", "--install", "mirror", CHART, "-n", namespace, "-f", join(CHART, "ci-values.yaml")],
        ...["--set", "podMonitor.enabled=false,prometheusRule.enabled=false,autoscaling.enabled=false", ...args]
      ], plane.env),
    servicePods: () =>
      waitFor("two pods to be admitted", async () => {
        const [first, second] = await listPods("app.kubernetes.io/name=onceover")
        return first !== undefined && second !== undefined && [first, second] as const
      }),
    commandPod: () => waitFor("the Job's pod to be admitted", async () => (await listPods("job-name"))[0]),
    runJob: (args: ReadonlyArray<string>, env: NodeJS.ProcessEnv = {}) =>
      attempt("deploy/kubernetes/job.sh", ["-n", namespace, NAME, ...args], { ...plane.env, ...env })
  }
}

const listMounts = (pod: Pod): ReadonlyArray<string> =>
  pod.spec.containers[0].volumeMounts.map(({ mountPath }) => mountPath)

describe("the chart", () => {
  it("gives the pods an account, a CSI volume, a Secret with dots in its name, and a module", async () => {
    const { deploy, kubectl, servicePods } = await openNamespace("options")
    await deploy()
    const [pod] = await servicePods()
    assert.deepStrictEqual([pod.metadata.name, pod.spec.serviceAccountName], [`${NAME}-0`, NAME])
    assert.include(await kubectl("get", "serviceaccount", NAME, "-o", "json"), "eks.amazonaws.com/role-arn")
    assert.include(pod.spec.volumes.map(({ secret }) => secret?.secretName), "mirror.west.example.org")
    assert.includeMembers(
      [...listMounts(pod)],
      ["/vault", "/etc/onceover/secrets/mirror.west.example.org", "/etc/onceover"]
    )
    assert.strictEqual(
      await kubectl("get", "configmap", NAME, "-o", "jsonpath={.data.keep\\.mjs}"),
      "// Helm must leave {{ this }} alone.\nexport const transform = (record) => record\n"
    )
  })

  it("can leave the user and group ids to the platform, as OpenShift requires", async () => {
    const { deploy, servicePods } = await openNamespace("openshift")
    await deploy("--set", ["runAsUser", "runAsGroup", "fsGroup"].map((id) => `podSecurityContext.${id}=null`).join())
    const [pod] = await servicePods()
    assert.deepStrictEqual(pod.spec.securityContext, { runAsNonRoot: true, seccompProfile: { type: "RuntimeDefault" } })
  })

  it("puts the replicas on different nodes, although one node has much more room", async () => {
    const { deploy, kubectl, servicePods } = await openNamespace("spread")
    // These nodes are only objects. They are never ready, and the pods of the other tests do not tolerate that.
    // One pod fills the small node, so the scheduler's own spreading would not choose it.
    for (const [name, pods] of [["large", 100], ["small", 1]] as const) {
      const room = { cpu: `${pods * 500}m`, memory: `${pods * 512}Mi`, pods }
      const metadata = { name, labels: { "kubernetes.io/hostname": name } }
      const file = join(plane.folder, `${name}.json`)
      writeFileSync(file, JSON.stringify({ apiVersion: "v1", kind: "Node", metadata, status: { capacity: room } }))
      await kubectl("create", "-f", file)
    }
    await deploy("--set", "affinity=null,tolerations[0].operator=Exists")
    const nodes = await waitFor("both pods to be scheduled", async () => {
      const names = (await servicePods()).map(({ spec }) => spec.nodeName)
      return !names.includes(undefined) && names
    })
    assert.sameMembers(nodes, ["large", "small"])
  })

  it("keeps pods that are not ready in the Service, and one of them through every upgrade", async () => {
    const { deploy, kubectl, report, servicePods } = await openNamespace("outage")
    await deploy()
    const pods = await servicePods()
    // These addresses are reserved for documentation, and nothing connects to them.
    for (const [n, pod] of pods.entries()) await report(pod, { ...running(false), podIP: `192.0.2.${n + 1}` })
    await waitFor("both pods to be endpoints", async () => {
      const path = "jsonpath={.items[*].endpoints[*].conditions.ready}"
      return await kubectl("get", "endpointslices", "-o", path) === "true true"
    })

    const [kept] = pods
    let [, replaced] = pods
    for (const generation of [2, 3]) {
      await deploy("--set", `files.keep\\.mjs=// version ${generation}`)
      const { uid } = replaced.metadata
      replaced = await waitFor("a new module to replace a pod", async () => {
        const [, last] = await servicePods()
        return last.metadata.uid !== uid && last
      })
      await report(replaced, running(false))
      await waitFor("the controller to count the new pod", async () => {
        const path = "jsonpath={.status.observedGeneration} {.status.updatedReplicas}"
        return await kubectl("get", "statefulset", NAME, "-o", path) === `${generation} 1`
      })
      assert.strictEqual((await servicePods())[0].metadata.uid, kept.metadata.uid)
    }

    await report(replaced, running(true))
    await waitFor("the update to go on", async () => (await servicePods())[0].metadata.uid !== kept.metadata.uid)
  })
})

describe("job.sh", () => {
  it("runs a command once, with the service's account and files, and exits with its exit code", async () => {
    const { commandPod, deploy, report, runJob, servicePods } = await openNamespace("command")
    await deploy()
    const result = runJob(["promote", "onceover.yaml", "--force", "--topic", "a \"b\" \\. $(POD_NAME)", ""])
    const [pod, services] = await Promise.all([commandPod(), servicePods()])
    const [{ args, env, workingDir }] = pod.spec.containers
    assert.deepStrictEqual(args, ["promote", "onceover.yaml", "--force", "--topic", "a \"b\" \\. $$(POD_NAME)", ""])
    assert.strictEqual(workingDir, "/etc/onceover")
    assert.strictEqual(pod.spec.serviceAccountName, NAME)
    assert.deepStrictEqual(env, services[0].spec.containers[0].env)
    assert.includeMembers([...listMounts(pod)], [...listMounts(services[0])])
    assert.notNestedProperty(pod.spec, "affinity.podAntiAffinity")
    assert.notProperty(pod.metadata.annotations, "prometheus.io/scrape")
    assert.deepStrictEqual((await servicePods()).map(({ metadata }) => metadata.name), [`${NAME}-0`, `${NAME}-1`])
    await report(pod, exited(2))
    assert.strictEqual((await result).code, 2)
  })

  it("needs no pod of the service, and brings the file of --from-file along", async () => {
    const { commandPod, deploy, report, runJob } = await openNamespace("checkpoint")
    await deploy("--set", "replicas=0")
    const [file, rows] = [join(plane.folder, "east offsets.csv"), "orders,0,1100\n\"a\\b\",1,$5\n"]
    writeFileSync(file, rows)
    const result = runJob(["offsets", "translate", "onceover.yaml", "--from-file", file])
    const pod = await commandPod()
    assert.deepStrictEqual(pod.spec.containers[0].args.slice(-2), ["--from-file", "/input/checkpoint"])
    assert.strictEqual(pod.metadata.annotations["onceover-checkpoint"], rows)
    await report(pod, exited(0))
    assert.deepInclude(await result, { code: 0, stdout: "" })
  })

  it("keeps messages out of the standard output, and does not report success after an incomplete log", async () => {
    const { commandPod, deploy, report, runJob } = await openNamespace("log")
    await deploy("--set", "replicas=0")
    // Only a kubelet serves logs, so this kubectl prints one, and then fails as if its connection had broken.
    const script = [
      "#!/bin/sh",
      `case " $* " in *" logs "*) printf 'orders,0,7\\nonceover: early\\n{"level":40}\\n'; exit 1 ;; esac`,
      "PATH=${PATH#*:} exec kubectl \"$@\""
    ]
    writeFileSync(join(plane.folder, "kubectl"), script.join("\n"), { mode: 0o755 })
    const result = runJob(["check", "onceover.yaml"], { PATH: `${plane.folder}:${process.env["PATH"]}` })
    await report(await commandPod(), exited(0))
    const { code, stderr, stdout } = await result
    assert.deepStrictEqual([code, stdout], [1, "orders,0,7\n"])
    assert.include(stderr, "onceover: early\n{\"level\":40}\njob.sh: the output may be incomplete")
  })

  it("deletes a Job that does not start, so that it cannot run later", async () => {
    const { deploy, kubectl, runJob } = await openNamespace("pending")
    await deploy("--set", "replicas=0")
    const { code, stderr } = await runJob(["promote", "onceover.yaml"], { START_SECONDS: "0" })
    assert.strictEqual(code, 1)
    assert.include(stderr, "did not start")
    assert.strictEqual(await kubectl("get", "jobs", "-o", "name"), "")
  })
})

it("the manifests are admitted without Helm, and job.sh works with them", async () => {
  const { commandPod, kubectl, report, servicePods } = await openNamespace("plain")
  await kubectl("apply", "-f", "deploy/kubernetes/onceover.yaml")
  await kubectl("scale", "statefulset", "onceover", "--replicas=2")
  await servicePods()
  const result = attempt("deploy/kubernetes/job.sh", ["-n", "plain", "onceover", "check", "onceover.yaml"], plane.env)
  await report(await commandPod(), exited(0))
  assert.strictEqual((await result).code, 0)
})

it("applying the manifests replaces a pod after a change of the configuration", async () => {
  const { kubectl, servicePods } = await openNamespace("edited")
  const file = join(plane.folder, "edited.yaml")
  await kubectl("apply", "-f", "deploy/kubernetes/onceover.yaml")
  await kubectl("scale", "statefulset", "onceover", "--replicas=2")
  const [, before] = await servicePods()
  writeFileSync(file, readFileSync("deploy/kubernetes/onceover.yaml", "utf8").replace("- orders", "- refunds"))
  await kubectl("apply", "-f", file)
  await waitFor("a new pod", async () => (await servicePods())[1].metadata.uid !== before.metadata.uid)
  assert.include(await kubectl("get", "configmap", "onceover", "-o", "jsonpath={.data}"), "- refunds")
})

describe("an upgrade from 0.9.0, whose volume had another type,", () => {
  const RELEASED_COMMIT = COMMITS["0.9.0"]
  const findReleased = (path: string): string => join(plane.folder, path)
  const readVolume = ["get", "statefulset", "onceover", "-o", "jsonpath={.spec.template.spec.volumes[0].projected}"]

  beforeAll(async () => {
    await succeed("git", ["archive", "--output", findReleased("released.tar"), RELEASED_COMMIT, "deploy"])
    await succeed("tar", ["-xf", findReleased("released.tar"), "-C", plane.folder])
  })

  it("works with Helm, after its advice about --reuse-values", async () => {
    const { kubectl } = await openNamespace("upgrade")
    const helm = (...args: ReadonlyArray<string>) => attempt("helm", [...args, "-n", "upgrade"], plane.env)
    await helm("install", "onceover", findReleased(CHART), "-f", join(CHART, "manifest-values.yaml"))
    assert.include((await helm("upgrade", "onceover", CHART, "--reuse-values")).stderr, "--reset-then-reuse-values")
    assert.deepInclude(await helm("upgrade", "onceover", CHART, "--reset-then-reuse-values"), { code: 0, stderr: "" })
    assert.include(await kubectl(...readVolume), "configMap")
  })

  it("works with the manifests", async () => {
    const { kubectl } = await openNamespace("reapplied")
    await kubectl("apply", "-f", findReleased("deploy/kubernetes/onceover.yaml"))
    await kubectl("apply", "-f", "deploy/kubernetes/onceover.yaml")
    assert.include(await kubectl(...readVolume), "configMap")
  })
})
