/**
 * A Kubernetes API server with etcd, the workload controllers and the scheduler, on loopback. The programs must be on the PATH.
 * There is no kubelet, so pods are admitted but never run: a test reports their status, as a kubelet would.
 */
import { spawn } from "node:child_process"
import { generateKeyPairSync, randomUUID } from "node:crypto"
import { openSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { makeWorkFolder } from "../../test/kit/paths.ts"
import { releasePorts, takePorts } from "../../test/kit/ports.ts"
import { startReaper } from "../../test/kit/reaper.ts"
import { until } from "../../test/kit/until.ts"
import { succeed } from "./command.ts"

export interface ControlPlane {
  readonly folder: string
  /** Points kubectl and helm to this server, and to no other. */
  readonly env: NodeJS.ProcessEnv
  readonly stop: () => void
}

const CONTROLLERS = ["statefulset", "job", "cronjob", "endpointslice", "serviceaccount", "disruption"]

export const startControlPlane = async (): Promise<ControlPlane> => {
  const folder = makeWorkFolder("kubernetes")
  const ports = await takePorts(3)
  const [etcd, peer, api] = ports.map((port) => `127.0.0.1:${port}`)
  const write = (name: string, content: string): string => {
    writeFileSync(join(folder, name), content)
    return join(folder, name)
  }
  const token = randomUUID()
  const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2_048 })
  const key = write("accounts.key", privateKey.export({ type: "pkcs1", format: "pem" }).toString())
  const kubeconfig = join(folder, "kubeconfig")
  writeFileSync(
    kubeconfig,
    JSON.stringify({
      clusters: [{ name: "test", cluster: { server: `https://${api}`, "certificate-authority": "apiserver.crt" } }],
      users: [{ name: "test", user: { token } }],
      contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
      "current-context": "test"
    }),
    { mode: 0o600 }
  )
  const env = { KUBECONFIG: kubeconfig, KUBECACHEDIR: join(folder, "cache") }

  const log = join(folder, "servers.log")
  const output = openSync(log, "a")
  const reaper = startReaper([folder])
  const pids: Array<number> = []
  const start = (command: string, options: Readonly<Record<string, unknown>>): void => {
    const args = Object.entries(options).map(([name, value]) => `--${name}=${String(value)}`)
    const { pid } = spawn(command, args, { stdio: ["ignore", output, output] })
    if (pid !== undefined) pids.push(pid)
    reaper.watch(pids)
  }
  start("etcd", {
    "data-dir": join(folder, "etcd"),
    "listen-client-urls": `http://${etcd}`,
    "advertise-client-urls": `http://${etcd}`,
    "listen-peer-urls": `http://${peer}`
  })
  start("kube-apiserver", {
    "etcd-servers": `http://${etcd}`,
    "bind-address": "127.0.0.1",
    "advertise-address": "127.0.0.1",
    "endpoint-reconciler-type": "none",
    "secure-port": ports[2],
    "cert-dir": folder,
    "token-auth-file": write("tokens.csv", `${token},admin,admin,system:masters\n`),
    "service-account-key-file": key,
    "service-account-signing-key-file": key,
    "service-account-issuer": `https://${api}`
  })
  await until(() => succeed("kubectl", ["get", "--raw", "/readyz"], env), {
    what: () => `the API server; the log ends with\n${readFileSync(log, "utf8").slice(-2_000)}`,
    everyMs: 1_000,
    timeoutMs: 240_000
  })
  start("kube-controller-manager", {
    kubeconfig,
    "secure-port": 0,
    "leader-elect": false,
    controllers: CONTROLLERS.map((name) => `${name}-controller`).join(",")
  })
  start("kube-scheduler", { kubeconfig, "secure-port": 0, "leader-elect": false })
  return {
    folder,
    env,
    stop: () => {
      for (const pid of pids) process.kill(pid, "SIGKILL")
      releasePorts(ports)
      rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
      reaper.end()
    }
  }
}
