/** A namespace that enforces Pod Security `restricted`, and what the tests read of its pods. */
import { until } from "../../test/kit/until.ts"
import { succeed } from "./command.ts"
import type { ControlPlane } from "./controlPlane.ts"

interface Probe {
  readonly httpGet: { readonly path: string }
}

export interface Container {
  readonly image: string
  readonly args: ReadonlyArray<string>
  readonly workingDir: string
  readonly env: ReadonlyArray<{
    readonly name: string
    readonly value?: string
    readonly valueFrom?: { readonly fieldRef: { readonly fieldPath: string } }
  }>
  readonly securityContext: {
    readonly allowPrivilegeEscalation: boolean
    readonly readOnlyRootFilesystem: boolean
    readonly capabilities: { readonly drop: ReadonlyArray<string> }
  }
  readonly volumeMounts: ReadonlyArray<{
    readonly name: string
    readonly mountPath: string
    readonly subPath?: string
    readonly readOnly?: boolean
  }>
  readonly startupProbe?: Probe
  readonly livenessProbe?: Probe
  readonly readinessProbe?: Probe
}

export interface Volume {
  readonly name: string
  readonly secret?: { readonly secretName: string; readonly defaultMode: number }
  readonly projected?: {
    readonly defaultMode: number
    readonly sources: ReadonlyArray<Partial<Readonly<Record<"configMap" | "secret", { readonly name: string }>>>>
  }
  readonly emptyDir?: object
}

export interface Pod {
  readonly metadata: {
    readonly name: string
    readonly namespace: string
    readonly uid: string
    readonly annotations: Readonly<Record<string, string>>
  }
  readonly spec: {
    readonly nodeName?: string
    readonly serviceAccountName: string
    readonly terminationGracePeriodSeconds: number
    readonly securityContext: Readonly<Record<string, unknown>>
    readonly affinity?: unknown
    readonly volumes: ReadonlyArray<Volume>
    readonly containers: readonly [Container]
  }
}

export const waitFor = <A>(what: string, condition: () => Promise<A>) =>
  until(condition, { what, everyMs: 500, timeoutMs: 120_000 })

export const createNamespace = async (plane: ControlPlane, name: string) => {
  const kubectl = (...args: ReadonlyArray<string>) => succeed("kubectl", ["-n", name, ...args], plane.env)
  await kubectl("create", "namespace", name)
  await kubectl("label", "namespace", name, "pod-security.kubernetes.io/enforce=restricted")
  return {
    kubectl,
    listPods: async (selector: string) =>
      (JSON.parse(await kubectl("get", "pods", "-l", selector, "-o", "json")) as { items: ReadonlyArray<Pod> }).items,
    /** Sets the pod's status, as a kubelet would. */
    report: (pod: Pod, status: object) =>
      kubectl("patch", "pod", pod.metadata.name, "--subresource=status", "-p", JSON.stringify({ status }))
  }
}

export type Namespace = Awaited<ReturnType<typeof createNamespace>>

export const running = (isReady: boolean) => ({
  phase: "Running",
  conditions: [{ type: "Ready", status: isReady ? "True" : "False" }]
})

export const exited = (exitCode: number) => ({
  phase: exitCode === 0 ? "Succeeded" : "Failed",
  containerStatuses: [
    { name: "onceover", image: "", imageID: "", ready: false, restartCount: 0, state: { terminated: { exitCode } } }
  ]
})
