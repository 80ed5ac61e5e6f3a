/** The CLI as a process: exit codes, one-line errors, signals and crashes. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { spawn, spawnSync } from "node:child_process"
import { once } from "node:events"
import { closeSync, constants, existsSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { createServer, type Server, type Socket } from "node:net"
import type { AddressInfo } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { text } from "node:stream/consumers"
import { afterAll, beforeAll, onTestFinished } from "vitest"
import { stringify } from "yaml"
import { VERSION } from "../../../src/version.ts"
import { CLI_FIXTURE, type CliEnd, runCli, signalEarly, startCli } from "../../kit/cli.ts"
import { minimal, type Plain } from "../../kit/configFile.ts"
import { mirrorConfig, startOnceover } from "../../kit/onceover.ts"
import { projectRoot } from "../../kit/paths.ts"
import { releasePorts, takePorts } from "../../kit/ports.ts"
import { until, within } from "../../kit/until.ts"
import { findCommit, formatVersion } from "../../../src/cli/commit.ts"

let folder = ""
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), "onceover-cli-"))
})
afterAll(() => rmSync(folder, { recursive: true, force: true }))

const file = (name: string, value: unknown): string => {
  const path = join(folder, name)
  writeFileSync(path, typeof value === "string" ? value : stringify(value))
  return path
}
const config = (over: Plain = {}): Plain => minimal({ http: { listen: false }, ...over })

const fixture = (service: string, args: ReadonlyArray<string>) =>
  startCli(args, { script: CLI_FIXTURE, env: { SERVICE: service } })
const logs = (end: CliEnd): ReadonlyArray<Readonly<Record<string, unknown>>> =>
  end.out.split("\n").filter((line) => line !== "").map((line) => JSON.parse(line) as Readonly<Record<string, unknown>>)

describe("the command line", () => {
  it("exits with 2 and one line on standard error if it is invalid", async () => {
    for (const end of await Promise.all([[], ["rnu"], ["run"], ["run", "a", "--nope"]].map((args) => runCli(args)))) {
      assert.strictEqual(end.code, 2)
      assert.lengthOf(end.errLines, 1)
      assert.match(end.errLines[0] ?? "", /^onceover: /)
      assert.strictEqual(end.out, "")
    }
  })

  it("prints --version and --help on standard output and exits with 0", async () => {
    const [version, help] = await Promise.all([runCli(["--version"]), runCli(["--help"])])
    const expected = formatVersion(VERSION, findCommit(projectRoot))
    assert.deepStrictEqual([version.code, version.out, version.err], [0, `${expected}\n`, ""])
    assert.deepStrictEqual([help.code, help.err], [0, ""])
    assert.include(help.out, "until SIGINT or SIGTERM")
  })
})

describe("the configuration", () => {
  it("exits with 2 before starting if it is invalid, and prints each problem with its file and line", async () => {
    const path = file("wrong.yaml", minimal({ topicz: 1 }, { "tasks.max": 0 }))
    for (const command of ["run", "check"]) {
      const end = await runCli([command, path])
      assert.strictEqual(end.code, 2)
      assert.strictEqual(end.out, "")
      assert.lengthOf(end.errLines, 2)
      for (const line of end.errLines) assert.match(line, new RegExp(`^${path}:\\d+: `))
    }
  })

  it("exits with 2 and one line if the file is missing", async () => {
    const end = await runCli(["run", join(folder, "none.yaml")])
    assert.deepStrictEqual(
      [end.code, end.err],
      [2, `${join(folder, "none.yaml")}: cannot be read: there is no such file\n`]
    )
  })
})

describe("run, while no cluster can be reached", () => {
  const startRun = async (...flags: ReadonlyArray<string>) => {
    const ports = await takePorts(1)
    const closed = { bootstrap: `127.0.0.1:${ports[0]}` }
    const mirror = await startOnceover({
      config: mirrorConfig(closed, closed, { name: "old" }),
      args: ["run", ...flags]
    })
    onTestFinished(async () => {
      await mirror.dispose()
      releasePorts(ports)
    })
    return mirror
  }

  it("exits with 1, and names --wait-for-clusters", async () => {
    const mirror = await startRun()
    assert.strictEqual((await mirror.exit()).code, 1)
    assert.match(mirror.output(), /connection refused.*add --wait-for-clusters/)
  })

  it("with that flag serves HTTP, reloads on SIGHUP and exits with 0 on SIGTERM", async () => {
    const mirror = await startRun("--wait-for-clusters")
    const untilWaiting = (flow: string) =>
      until(
        async () =>
          (await mirror.status())?.flows.map(({ name, state }) => `${name} ${state}`).join() === `${flow} retrying`,
        { what: mirror.output }
      )
    await untilWaiting("old")
    const responses = await Promise.all(["/", "/metrics", "/health/live", "/health/ready"].map(mirror.get))
    assert.deepStrictEqual(responses.map(({ status }) => status), [200, 200, 200, 503])
    writeFileSync(mirror.configFile, readFileSync(mirror.configFile, "utf8").replace(`"old"`, `"new"`))
    await mirror.kill("SIGHUP")
    await untilWaiting("new")
    await mirror.kill("SIGTERM")
    assert.strictEqual((await mirror.exit()).code, 0)
  })
})

describe("a service", () => {
  it("exits with 0 when it finishes, and logs no secret", async () => {
    const end = await fixture("ends", ["run", file("ends.yaml", config()), "--until-caught-up"]).end
    assert.strictEqual(end.code, 0)
    assert.include(end.err, "until caught up")
    const [line] = logs(end)
    assert.deepInclude(line, {
      level: 30,
      msg: "mirroring",
      flow: "f",
      "sasl.password": "<redacted>",
      nested: { "ssl.key.pem": "<redacted>" },
      offset: "9007199254740993"
    })
    assert.notInclude(end.out + end.err, "hunter2")
  })

  it("honours the log level and the pretty format", async () => {
    const [quiet, pretty] = await Promise.all([
      fixture("quiet", ["run", file("quiet.yaml", config({ log: { level: "error" } }))]).end,
      fixture("quiet", ["run", file("pretty.yaml", config({ log: { format: "pretty" } }))]).end
    ])
    assert.deepStrictEqual(logs(quiet).map((line) => line["msg"]), ["to be seen"])
    assert.match(pretty.out, /INFO.*not to be seen/)
  })

  it("exits with 1 and one line per reason when it fails", async () => {
    const end = await fixture("fails", ["run", file("fails.yaml", config())]).end
    assert.strictEqual(end.code, 1)
    assert.deepStrictEqual(logs(end).map((line) => [line["level"], line["msg"]]), [
      [60, "flow a: refused"],
      [60, "flow b: refused too"]
    ])
  })

  for (
    const [service, words] of [
      ["dies", "internal error: a bug"],
      ["throws", "internal error: thrown in the background"],
      ["rejects", "internal error: rejected in the background"]
    ] as const
  ) {
    it(`that ${service} exits with 1 and one line, without a stack trace`, async () => {
      const end = await fixture(service, ["run", file(`${service}.yaml`, config())]).end
      assert.strictEqual(end.code, 1)
      const lines = (end.out + end.err).split("\n").filter((line) => line !== "")
      assert.lengthOf(lines, 1)
      assert.include(lines[0], words)
    })
  }

  it("exits with 1 if it is interrupted internally", async () => {
    const end = await fixture("interrupts", ["run", file("interrupts.yaml", config())]).end
    assert.strictEqual(end.code, 1)
  })

  for (const signal of ["SIGTERM", "SIGINT"] as const) {
    it(`releases its resources and exits with 0 on ${signal}`, async () => {
      const running = fixture("stops", ["run", file(`${signal}.yaml`, config())])
      await running.saw("started")
      running.signal(signal)
      const end = await running.end
      assert.strictEqual(end.code, 0)
      assert.deepStrictEqual(end.errLines, ["started", "released"])
    })

    // In a container, the process would not end at all without a handler.
    it(`handles a ${signal} that arrives while it loads`, async () => {
      const path = file(`early-${signal}.yaml`, config())
      const service = await runCli(["run", path, "--wait-for-clusters"], signalEarly(signal))
      assert.deepInclude(service, { code: 0, err: "" })
      const command = await runCli(["promote", path], signalEarly(signal))
      assert.strictEqual(command.code, 1)
      assert.include(command.err, "interrupted before the command finished")
    })
  }

  it("exits with 1 and a message if --until-caught-up is interrupted", async () => {
    const running = fixture("stops", ["run", file("early.yaml", config()), "--until-caught-up"])
    await running.saw("started")
    running.signal("SIGTERM")
    const end = await running.end
    assert.strictEqual(end.code, 1)
    assert.deepStrictEqual(end.errLines.slice(-2), ["released", "onceover: interrupted before the command finished"])
  })

  it("exits after releasing its resources even if a native client is blocked", async () => {
    const pipe = join(folder, "pipe")
    assert.strictEqual(spawnSync("mkfifo", [pipe]).status, 0)
    const running = startCli(["run", file("blocks.yaml", config())], {
      script: CLI_FIXTURE,
      env: { SERVICE: "blocks", PIPE: pipe }
    })
    await running.saw("started")
    running.signal("SIGTERM")
    const end = await within(running.end, { what: "the process to end", timeoutMs: 20_000 }).finally(() =>
      // Lets the thread go, so that nothing is left behind where it has not ended.
      closeSync(openSync(pipe, constants.O_RDWR | constants.O_NONBLOCK))
    )
    assert.deepStrictEqual([end.code, end.errLines], [0, ["started", "released"]])
  })

  it("exits at once with 1 on a second signal", async () => {
    const running = fixture("hangs", ["run", file("hangs.yaml", config())])
    await running.saw("started")
    running.signal("SIGTERM")
    await running.saw("stopping")
    let said = false
    void running.saw("stopped by a second signal").then(() => {
      said = true
    })
    // The first of these comes at once: it is the same Ctrl-C, passed on by a program in between.
    await until(() => {
      if (!said) running.signal("SIGTERM")
      return said
    }, { what: "the second signal to count", everyMs: 1_000 })
    const { code, errLines } = await running.end
    assert.strictEqual(code, 1)
    assert.match(errLines.at(-1) ?? "", /^onceover: stopped by a second signal; /)
  })
})

describe("a service whose output fails", () => {
  const start = (service: string, out: "pipe" | number, err: "pipe" | number = "pipe") => {
    const args = [join(projectRoot, CLI_FIXTURE), "run", file("output.yaml", config())]
    const child = spawn(process.execPath, args, { env: { SERVICE: service }, stdio: ["ignore", out, err] })
    onTestFinished(() => void child.kill("SIGKILL"))
    let printed = ""
    child.stderr?.on("data", (chunk) => printed += chunk)
    const saw = (pattern: RegExp) => until(() => pattern.test(printed), { what: () => `${pattern} in ${printed}` })
    return { child, saw, code: once(child, "exit").then(([code]) => code) }
  }

  it.each(["not read", "closed"])("goes on, and exits with 0 on SIGTERM, if the pipe is %s", async (state) => {
    const { child, code, saw } = start("floods", "pipe")
    if (state === "closed") child.stdout!.destroy()
    await saw(/onceover_log_lines_dropped_total [1-9]/)
    child.kill("SIGTERM")
    await saw(/released/)
    assert.strictEqual(await code, 0)
  })

  it("gives a late reader whole lines, the last line, and the number of the others", async () => {
    const { child, saw } = start("floods", "pipe")
    await saw(/onceover_log_lines_dropped_total [1-9]/)
    child.kill("SIGTERM")
    await saw(/released/)
    const messages = (await text(child.stdout!)).trimEnd().split("\n").map((line) => JSON.parse(line).msg)
    assert.deepStrictEqual(messages.splice(-2), [
      "last line",
      `dropped ${3_000 - messages.length} earlier log lines, because standard output was not read fast enough`
    ])
  })

  it.runIf(existsSync("/dev/full"))("finishes with 0 if both outputs are on a full disk", async () => {
    const full = openSync("/dev/full", "w")
    onTestFinished(() => closeSync(full))
    assert.strictEqual(await start("prints", full, full).code, 0)
  })
})

describe("check", () => {
  it("exits with 0 if every flow would run and 1 otherwise, and prints one document with --json", async () => {
    const path = file("check.yaml", config())
    const [good, bad, json] = await Promise.all([
      fixture("ends", ["check", path]).end,
      fixture("fails", ["check", path]).end,
      fixture("ends", ["check", path, "--json"]).end
    ])
    assert.deepStrictEqual([good.code, bad.code, json.code], [0, 1, 0])
    assert.include(good.out, "Every flow would run.")
    assert.include(bad.out, "Not every flow would run.")
    assert.deepStrictEqual(JSON.parse(json.out), {
      ok: true,
      clusters: [],
      flows: [{
        name: "orders",
        enabled: true,
        source: "east",
        target: "west",
        mode: "share",
        groupId: "onceover-orders",
        guarantee: { wanted: "exactly-once", effective: "exactly-once", binding: "ledger", reasons: [] },
        topics: [],
        rights: [],
        changes: [],
        runFindings: []
      }]
    })
  })
})

describe("status", () => {
  it("exits with 1 and a message if it is interrupted before the service responds", async () => {
    const asked = Promise.withResolvers<Socket>()
    const silent = createServer((socket) => asked.resolve(socket)).listen(0, "127.0.0.1")
    await once(silent, "listening")
    try {
      const { port } = silent.address() as AddressInfo
      const running = startCli(["status", "--url", `http://127.0.0.1:${port}`])
      const socket = await asked.promise
      running.signal("SIGINT")
      const { code, err, out } = await running.end
      socket.destroy()
      assert.deepStrictEqual([code, out, err], [1, "", "onceover: interrupted before the command finished\n"])
    } finally {
      silent.close()
    }
  })
})

describe("a report that cannot be written", () => {
  const runInShell = (script: string) => {
    const args = [process.execPath, join(projectRoot, CLI_FIXTURE), "check", file("full.yaml", config()), "--json"]
    const env = { PATH: process.env["PATH"], LONG: "1", OUT: join(folder, "report.json") }
    return spawnSync("sh", ["-c", script, "sh", ...args], { env, encoding: "utf8" })
  }

  it.runIf(existsSync("/dev/full"))("fails the command, and names the cause", () => {
    const { status, stderr } = runInShell("\"$@\" > /dev/full")
    assert.strictEqual(status, 1)
    assert.match(stderr, /^onceover: standard output could not be written: ENOSPC[^\n]*\n$/)
  })

  it("fails the command if only its first part fits", () => {
    const { status, stderr } = runInShell("trap '' XFSZ; ulimit -f 100; \"$@\" > \"$OUT\"")
    assert.strictEqual(status, 1)
    assert.include(stderr, "standard output could not be written: EFBIG")
  })
})

describe("a report larger than the pipe buffer", () => {
  it("is written completely", async () => {
    const end = await startCli(["check", file("long.yaml", config()), "--json"], {
      script: CLI_FIXTURE,
      env: { LONG: "1" }
    }).end
    assert.deepStrictEqual([end.code, end.err], [0, ""])
    assert.lengthOf((JSON.parse(end.out) as { readonly padding: string }).padding, 4_000_000)
  })

  it("keeps its exit code if the reader closes the pipe", () => {
    const command = "{ \"$@\"; echo \"code $?\" >&2; } | true"
    const args = [process.execPath, join(projectRoot, CLI_FIXTURE), "check", file("gone.yaml", config()), "--json"]
    const end = spawnSync("sh", ["-c", command, "sh", ...args], {
      env: { PATH: process.env["PATH"], SERVICE: "fails", LONG: "1" },
      encoding: "utf8"
    })
    assert.strictEqual(end.stderr, "code 1\n")
  })
})

describe("the real pipeline", () => {
  const nowhere = (): Plain => ({
    clusters: { east: { "bootstrap.servers": "127.0.0.1:1" }, west: { "bootstrap.servers": "127.0.0.1:1" } }
  })

  it("exits with 1 and names the flow and address if no broker is reachable", async () => {
    const end = await runCli(["run", file("nowhere.yaml", config(nowhere()))])
    assert.strictEqual(end.code, 1)
    const fatal = logs(end).filter((line) => line["level"] === 60)
    assert.lengthOf(fatal, 1)
    assert.match(String(fatal[0]?.["msg"]), /flow east->west.*127\.0\.0\.1:1/)
  })

  it("exits with 1 and one line if the HTTP port is in use", async () => {
    const blocker = await new Promise<Server>((resolve) => {
      const server = createServer().listen(0, "127.0.0.1", () => resolve(server))
    })
    try {
      const { port } = blocker.address() as AddressInfo
      const end = await runCli([
        "run",
        file("busy.yaml", config({ ...nowhere(), http: { listen: `127.0.0.1:${port}` } }))
      ])
      assert.strictEqual(end.code, 1)
      assert.deepStrictEqual(logs(end).map((line) => line["msg"]), [
        `cannot listen on 127.0.0.1:${port}: the port is in use; choose another address with run --listen HOST:PORT or with http: { listen: "HOST:PORT" }, or disable the server with http: { listen: false }`
      ])
    } finally {
      await Effect.runPromise(Effect.callback<void>((resume) => void blocker.close(() => resume(Effect.void))))
    }
  })
})
