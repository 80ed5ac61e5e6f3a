/** An MIT Kerberos KDC on loopback, with its own realm and files. It reads nothing from /etc and makes no DNS query. */
import { execFile, spawn } from "node:child_process"
import { existsSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { promisify } from "node:util"
import { projectRoot } from "./paths.ts"
import { releasePorts, takePorts } from "./ports.ts"
import { startReaper } from "./reaper.ts"
import { until } from "./until.ts"

export const REALM = "ONCEOVER.TEST"

export interface Kdc {
  /** The krb5.conf for clients and brokers. */
  readonly configFile: string
  /** Creates a principal and returns the path of its keytab. */
  readonly addPrincipal: (name: string) => Promise<string>
  /** Runs kinit and returns the path of the ticket cache. */
  readonly kinit: (name: string, keytab: string) => Promise<string>
  readonly stop: () => void
}

const exec = promisify(execFile)

const krb5Conf = (folder: string, port: number): string => `[libdefaults]
  default_realm = ${REALM}
  dns_lookup_kdc = false
  dns_lookup_realm = false
  dns_uri_lookup = false
  dns_canonicalize_hostname = false
  rdns = false
  qualify_shortname = ""
[realms]
  ${REALM} = {
    kdc = 127.0.0.1:${port}
    kdc_listen = 127.0.0.1:${port}
    kdc_tcp_listen = 127.0.0.1:${port}
    database_name = ${join(folder, "principals")}
    key_stash_file = ${join(folder, "stash")}
  }
[logging]
  default = FILE:${join(folder, "kdc.log")}
`

/** Installs the KDC and builds the `kerberos` add-on first, if they are missing. */
export const startKdc = async (folder: string): Promise<Kdc> => {
  await exec(join(projectRoot, "scripts/setup-kerberos.sh"))
  const [port] = await takePorts(1) as [number]
  const configFile = join(folder, "krb5.conf")
  writeFileSync(configFile, krb5Conf(folder, port))
  const env = { PATH: `${process.env["PATH"]}:/usr/sbin`, KRB5_CONFIG: configFile, KRB5_KDC_PROFILE: configFile }
  const run = (command: string, ...args: ReadonlyArray<string>) => exec(command, args, { env })
  await run("kdb5_util", "create", "-s", "-P", "master-password", "-r", REALM)
  const kdc = spawn("krb5kdc", ["-n"], { env, stdio: "ignore" })
  const reaper = startReaper([])
  reaper.watch(kdc.pid === undefined ? [] : [kdc.pid])
  const log = () => existsSync(join(folder, "kdc.log")) ? readFileSync(join(folder, "kdc.log"), "utf8") : ""
  await until(() => log().includes("commencing operation"), { what: () => `the KDC to start:\n${log()}` })
  const fileOf = (name: string, extension: string) => join(folder, `${name.replace("/", "-")}.${extension}`)
  return {
    configFile,
    addPrincipal: async (name) => {
      await run("kadmin.local", "addprinc", "-randkey", name)
      await run("kadmin.local", "ktadd", "-k", fileOf(name, "keytab"), name)
      return fileOf(name, "keytab")
    },
    kinit: async (name, keytab) => {
      await run("kinit", "-k", "-t", keytab, "-c", fileOf(name, "cache"), name)
      return fileOf(name, "cache")
    },
    stop: () => {
      kdc.kill("SIGKILL")
      releasePorts([port])
      reaper.end()
    }
  }
}
