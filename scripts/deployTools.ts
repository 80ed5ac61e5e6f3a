/**
 * The validators of deploy/: found on this machine, or fetched into .tools/deploy through a package registry's own
 * client. A tool that cannot be had is null, with the reason printed: its checks are not run.
 */
import { spawnSync } from "node:child_process"
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from "node:fs"
import { join } from "node:path"
import { findOnPath, minutes, reportNotRun, root } from "./stages.ts"

const folder = join(root, ".tools/deploy")

/** Versions that the checks are known to work with. */
const HELM = "helm.sh/helm/v3/cmd/helm@v3.22.1"
const CONTROL_PLANE = ["kubernetes-server=1.34.3", "kubernetes-client=1.34.3", "etcd=3.4.16", "kubernetes-helm=4.2.0"]
const KUBERNETES_VALIDATE = "kubernetes-validate==1.37.0"

export const quiet = (
  command: string,
  args: ReadonlyArray<string>,
  options: { readonly cwd?: string; readonly env?: NodeJS.ProcessEnv; readonly timeout?: number } = {}
): boolean => {
  const { error, status } = spawnSync(command, args, {
    stdio: "ignore",
    timeout: minutes(2),
    killSignal: "SIGKILL",
    ...options
  })
  return error === undefined && status === 0
}

/** A tool by name: on the path, kept from before, or made by `make`, which puts it at `at`. */
const tool = (name: string, at: string, make: () => boolean): string | null => {
  const path = findOnPath(name) ?? (existsSync(at) ? at : null)
  if (path !== null) return path
  mkdirSync(folder, { recursive: true })
  if (make() && existsSync(at)) return at
  reportNotRun(`the tests with ${name}`, "it is not on the PATH, and cannot be fetched")
  return null
}

/** Of Debian's package prometheus, taken out of it: nothing is installed, so no server starts. */
const unpackPrometheus = (program: string): string | null => {
  const at = join(folder, program)
  return tool(program, at, () => {
    const work = mkdtempSync(join(folder, "prometheus-"))
    try {
      if (!quiet("apt-get", ["download", "prometheus"], { cwd: work })) return false
      const [name = ""] = readdirSync(work)
      if (!quiet("dpkg-deb", ["-x", name, "files"], { cwd: work })) return false
      copyFileSync(join(work, "files/usr/bin", program), at)
      return true
    } finally {
      rmSync(work, { recursive: true, force: true })
    }
  })
}

export const promtool = (): string | null => unpackPrometheus("promtool")
export const prometheus = (): string | null => unpackPrometheus("prometheus")

/** The folder of conda-forge's API server, controllers, etcd, kubectl and helm (0.7 GB). Needs micromamba. */
export const controlPlane = (): string | null => {
  const prefix = join(folder, "kubernetes")
  const args = ["create", "--yes", "--prefix", prefix, "--override-channels", "-c", "conda-forge", ...CONTROL_PLANE]
  const bin = join(prefix, "bin")
  return existsSync(join(bin, "kube-apiserver")) || quiet("micromamba", args, { timeout: minutes(15) }) ? bin : null
}

/** The control plane's, or else built from source by Go, which takes minutes the first time. */
export const helm = (): string | null => {
  const bin = controlPlane()
  if (bin !== null) return join(bin, "helm")
  const at = join(folder, "helm")
  const env = { ...process.env, GOBIN: folder, GOFLAGS: "-modcacherw" }
  return tool("helm", at, () => quiet("go", ["install", HELM], { env, timeout: minutes(30) }))
}

export const kubernetesValidate = (): string | null => {
  const venv = join(folder, "python")
  const at = join(venv, "bin/kubernetes-validate")
  return tool("kubernetes-validate", at, () =>
    quiet("python3", ["-m", "venv", venv]) &&
    quiet(join(venv, "bin/pip"), ["install", "--quiet", KUBERNETES_VALIDATE]))
}

/** The command that compose files are read with: Docker's plugin, or the program of before. */
export const compose = (): ReadonlyArray<string> | null => {
  if (quiet("docker", ["compose", "version"])) return ["docker", "compose"]
  if (findOnPath("docker-compose") === null) {
    quiet("sh", ["-c", ". scripts/lib.sh && install_packages docker-compose"], { cwd: root, timeout: minutes(10) })
  }
  if (findOnPath("docker-compose") !== null) return ["docker-compose"]
  reportNotRun("the check of the compose file", "docker compose is missing, and cannot be installed")
  return null
}

export const systemdAnalyze = (): string | null => tool("systemd-analyze", join(folder, "systemd-analyze"), () => false)
