/**
 * Runs an admitted pod on the Docker engine, with its image, arguments, variables, user, restrictions and volumes.
 *
 * It differs from a kubelet in three ways. The container uses this machine's network, because the brokers listen on loopback, so a
 * service gets `--listen` with a loopback address. The group of the test's files stands in for fsGroup. Volumes are written only once.
 */
import { chmodSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs"
import { join, relative } from "node:path"
import { assert } from "vitest"
import { releasePorts, takePorts } from "../../test/kit/ports.ts"
import { until } from "../../test/kit/until.ts"
import { attempt, succeed } from "./command.ts"
import { exited, type Namespace, type Pod, running, type Volume } from "./namespace.ts"
import { ON_THIS_MACHINE } from "./standby.ts"

type Files = ReadonlyArray<readonly [name: string, content: Buffer]>

const readObject = async ({ kubectl }: Namespace, kind: string, name: string): Promise<Files> => {
  const { data } = JSON.parse(await kubectl("get", kind, name, "-o", "json")) as { data: Record<string, string> }
  return Object.entries(data).map(([key, text]) => [key, Buffer.from(text, kind === "secret" ? "base64" : "utf8")])
}

const readVolume = async (namespace: Namespace, { projected, secret }: Volume): Promise<Files> => {
  if (secret !== undefined) return readObject(namespace, "secret", secret.secretName)
  const sources = (projected?.sources ?? []).flatMap((source) => Object.entries(source))
  return (await Promise.all(sources.map(([kind, { name }]) => readObject(namespace, kind, name)))).flat()
}

/** As in a kubelet's volume, each file is a link into a hidden folder. */
const writeVolume = (folder: string, files: Files, mode: number): void => {
  mkdirSync(join(folder, "..data"), { recursive: true })
  for (const path of [folder, join(folder, "..data")]) chmodSync(path, 0o755)
  for (const [name, content] of files) {
    writeFileSync(join(folder, "..data", name), content)
    chmodSync(join(folder, "..data", name), mode)
    symlinkSync(join("..data", name), join(folder, name))
  }
}

const mountVolumes = (namespace: Namespace, { spec }: Pod, parent: string): Promise<ReadonlyArray<string>> => {
  const [{ volumeMounts }] = spec.containers
  return Promise.all(volumeMounts.map(async ({ mountPath, name, readOnly, subPath = "" }) => {
    const volume = spec.volumes.find((one) => one.name === name) ?? assert.fail(`the pod has no volume ${name}`)
    if (volume.emptyDir !== undefined) return `--tmpfs=${mountPath}`
    const folder = join(parent, encodeURIComponent(mountPath).replaceAll("%", "_"))
    writeVolume(folder, await readVolume(namespace, volume), (volume.projected ?? volume.secret)?.defaultMode ?? 0o644)
    for (const inner of volumeMounts.filter((one) => one.mountPath.startsWith(`${mountPath}/`))) {
      mkdirSync(join(folder, relative(mountPath, inner.mountPath)), { recursive: true })
    }
    return `--volume=${join(folder, subPath)}:${mountPath}:${readOnly === true ? "ro" : "rw"}`
  }))
}

const resolveVariables = ({ metadata, spec }: Pod): ReadonlyMap<string, string> => {
  const fields = new Map([["metadata.name", metadata.name], ["metadata.namespace", metadata.namespace]])
  const variables = new Map<string, string>()
  for (const { name, value, valueFrom } of spec.containers[0].env) {
    const expanded = value?.replaceAll(/\$\((\w+)\)/g, (all, other: string) => variables.get(other) ?? all)
    variables.set(
      name,
      expanded ?? fields.get(valueFrom?.fieldRef.fieldPath ?? "") ?? assert.fail(`${name} has no value`)
    )
  }
  return variables
}

const listOptions = (pod: Pod): ReadonlyArray<string> => {
  const { containers: [{ securityContext, workingDir }], securityContext: ids } = pod.spec
  return [
    `--user=${String(ids["runAsUser"])}:${String(ids["runAsGroup"])}`,
    ...ids["fsGroup"] === undefined ? [] : [`--group-add=${process.getgid?.()}`],
    `--read-only=${securityContext.readOnlyRootFilesystem}`,
    `--security-opt=no-new-privileges=${!securityContext.allowPrivilegeEscalation}`,
    ...securityContext.capabilities.drop.map((capability) => `--cap-drop=${capability}`),
    `--workdir=${workingDir}`,
    ...Array.from(resolveVariables(pod), ([name, value]) => `--env=${name}=${value}`),
    ...ON_THIS_MACHINE
  ]
}

export const startPod = async (namespace: Namespace, pod: Pod, folder: string) => {
  const [{ args, image, livenessProbe, readinessProbe, startupProbe }] = pod.spec.containers
  const ports = await takePorts(1)
  const address = `127.0.0.1:${ports[0]}`
  const name = `onceover-pod-${pod.metadata.uid}`
  const mounts = await mountVolumes(namespace, pod, join(folder, name))
  const listen = args[0] === "run" ? ["--listen", address] : []
  await succeed("docker", [
    "run",
    "--detach",
    `--name=${name}`,
    ...listOptions(pod),
    ...mounts,
    image,
    ...args,
    ...listen
  ])

  const get = (path: string) => fetch(`http://${address}${path}`, { signal: AbortSignal.timeout(20_000) })
  const awaitExit = async (): Promise<number> => Number(await succeed("docker", ["wait", name]))
  return {
    pod,
    readLog: async (): Promise<string> => {
      const { stderr, stdout } = await attempt("docker", ["logs", name])
      return stdout + stderr
    },
    /** Waits until every probe succeeds, and reports that to the API server. */
    awaitReady: async (): Promise<void> => {
      for (const probe of [startupProbe, livenessProbe, readinessProbe]) {
        const path = probe?.httpGet.path ?? assert.fail("the pod lacks a probe")
        await until(async () => (await get(path)).ok, { what: `${path} of ${name}`, everyMs: 500, timeoutMs: 180_000 })
      }
      await namespace.report(pod, running(true))
    },
    awaitExit,
    reportExit: (code: number) => namespace.report(pod, exited(code)),
    /** Sends SIGTERM, and SIGKILL after the pod's grace period. Returns the exit code. */
    stop: async (): Promise<number> => {
      await succeed("docker", ["stop", `--time=${pod.spec.terminationGracePeriodSeconds}`, name])
      return awaitExit()
    },
    remove: async (): Promise<void> => {
      await attempt("docker", ["rm", "--force", name])
      releasePorts(ports)
    }
  }
}

export type RunningPod = Awaited<ReturnType<typeof startPod>>
