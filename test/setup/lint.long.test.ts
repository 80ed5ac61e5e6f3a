/** The rules of the house are held by the linter: each must fail on what it bans, or it holds nothing. */
import { assert, describe, it } from "@effect/vitest"
import { spawnSync } from "node:child_process"
import { cpSync, mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import { LAYERS } from "../../scripts/lint/plugin.ts"
import { projectRoot } from "../kit/paths.ts"

/** What oxlint says of a file with this text at this place of a project with our rules. Not of ours: a killed run would leave it there. */
const lint = (
  place: string,
  text: string,
  sources: ReadonlyArray<string> = [],
  written: Readonly<Record<string, string>> = {}
): string => {
  const root = realpathSync(mkdtempSync(join(tmpdir(), "onceover-lint-")))
  const folder = join(root, place, "probe")
  try {
    for (const file of ["package.json", ".oxlintrc.json", "scripts/lint", ...sources]) {
      cpSync(join(projectRoot, file), join(root, file), { recursive: true })
    }
    for (const [file, content] of Object.entries(written)) {
      mkdirSync(dirname(join(root, file)), { recursive: true })
      writeFileSync(join(root, file), content)
    }
    mkdirSync(folder, { recursive: true })
    writeFileSync(join(folder, "probe.ts"), text)
    const oxlint = join(projectRoot, "node_modules/.bin/oxlint")
    const { stdout } = spawnSync(process.execPath, [oxlint, "--format=agent", folder], {
      cwd: root,
      encoding: "utf8"
    })
    return stdout
  } finally {
    rmSync(root, { recursive: true, force: true })
  }
}

describe("imports go downward only", () => {
  it("an import from a folder above fails", () => {
    assert.match(
      lint("src/kafka/wire", `import { x } from "../../../cli/main.ts"\nexport const y = x\n`),
      /src\/kafka\/wire may not import src\/cli/
    )
  })

  it("an import from a folder beside fails", () => {
    assert.match(
      lint("src/share", `import { x } from "../../kafka/group/gap.ts"\nexport const y = x\n`),
      /src\/share may not import src\/kafka\/group/
    )
  })

  it("so do export-from, import() and a type", () => {
    assert.match(
      lint("src/kafka/group", `export * from "../../../mirror/lane.ts"\n`),
      /src\/kafka\/group may not import src\/mirror/
    )
    assert.match(
      lint("src/kafka/group", `export const y = () => import("../../../mirror/lane.ts")\n`),
      /src\/kafka\/group may not import src\/mirror/
    )
    assert.match(
      lint("src/config", `export type { Lane } from "../../mirror/lane.ts"\n`),
      /src\/config may not import src\/mirror/
    )
  })

  it("the pipeline imports only the folders below it, types included", () => {
    const imports = [
      "mirror/lane.ts",
      "sync/groups/groupSync.ts",
      "service/flow.ts",
      "flow/errors.ts",
      "txn/binding.ts"
    ]
    const report = lint("src/mirror", imports.map((file) => `export type * from "../../${file}"\n`).join(""))
    const rejected = [...report.matchAll(/src\/mirror may not import src\/(\S+),/g)]
    assert.sameMembers(rejected.map((match) => match[1]), ["sync", "service"])
  })

  it("a new folder has to be added to the layers", () => {
    assert.include(lint("src/new", `export * from "../../flow/errors.ts"\n`), "src/new is not in LAYERS")
  })

  it("src imports nothing from the tests", () => {
    assert.match(
      lint("src/kafka/wire", `import { until } from "../../../../test/kit/until.ts"\nexport const y = until\n`),
      /outside of it/
    )
  })

  it("an import from a folder below passes", () => {
    assert.notMatch(
      lint("src/mirror", `import { x } from "../../kafka/wire/bytes.ts"\nexport const y = x\n`),
      /onceover/
    )
  })
})

describe("raw control records stay in src/flow/state", () => {
  const kinds = `export const PauseRecord = defineKind("pause")\nexport const isPaused = () => true\n`
  const lintImport = (place: string, path: string, name: string): string =>
    lint(place, `export { ${name} } from "${path}/kinds.ts"\n`, [], { "src/flow/state/kinds.ts": kinds })

  it("another folder may import a view, but no kind", () => {
    assert.include(lintImport("src/topics", "../../flow/state", "PauseRecord"), "PauseRecord is a raw kind")
    assert.notInclude(lintImport("src/topics", "../../flow/state", "isPaused"), "raw kind")
  })

  it("the model may import a kind", () => {
    assert.notInclude(lintImport("src/flow/state", "..", "PauseRecord"), "raw kind")
  })
})

describe("sibling folders do not import each other", () => {
  const lintBeside = (place: string, other: string, back: string): string =>
    lint(place, `export * from "../other/${other}"\n`, [], { [`${place}/other/${other}`]: back })

  it.each([
    ["a value", "src/share", "a.ts", `export * from "../probe/b.ts"`],
    ["a type", "src/share", "a.ts", `import type {\n  B\n} from "../probe/b.ts"`],
    ["import()", "src/share", "a.ts", `export const load = () => import("../probe/b.ts")`],
    ["an import between their subfolders", "src/share", "deep/a.ts", `export * from "../../probe/deep/b.ts"`],
    ["an import three levels down", "src/commands/session", "a.ts", `export * from "../probe/b.ts"`]
  ])("%s in the other direction fails", (_, place, other, back) => {
    assert.include(lintBeside(place, other, back), `${place}/probe and ${place}/other import each other`)
  })

  it("a circle through a third folder fails", () => {
    const report = lint("src/share", `export * from "../second/a.ts"\n`, [], {
      "src/share/second/a.ts": `export * from "../third/b.ts"`,
      "src/share/third/b.ts": `export * from "../probe/c.ts"`
    })
    assert.include(report, "src/share/probe and src/share/second import each other")
    assert.include(report, "src/share/third/b.ts imports src/share/probe/c.ts")
  })

  it.each([
    ["their parent", `export * from "../errors.ts"`],
    ["a third folder with a similar name", `export * from "../probes/b.ts"`]
  ])("the other folder may import %s", (_, back) => {
    assert.notInclude(lintBeside("src/share", "a.ts", back), "onceover")
  })
})

describe("commands reach a flow through its session", () => {
  it("they may import the session, types and pure code, and no other effect of a flow", () => {
    const lag = "progress/lag/lag.ts"
    const text = [
      `import { openSession } from "../session/flowSession.ts"`,
      `import { observeLag as observe, type ProgressTracker } from "../../${lag}"`,
      `import { movesAnything, readSnapshot } from "../../failover/snapshot.ts"`,
      `export { connectFlow } from "../../flow/connect.ts"`,
      `export const load = () => import("../../service/service.ts")`
    ].join("\n")
    const report = lint("src/commands", text, [`src/${lag}`, "src/checks/failover/snapshot.ts"])
    assert.sameMembers([...report.matchAll(/may not import (.*) from there/g)].map((match) => match[1]), [
      "observeLag",
      "connectFlow",
      "a whole module"
    ])
  })
})

describe("docs/design/architecture.md lists what the linter enforces", () => {
  const page = readFileSync(join(projectRoot, "docs/design/architecture.md"), "utf8")

  it("in its table of folders", () => {
    const rows = [...page.matchAll(/^\| `src\/(\S+)\/` \|/gm)].map(([, folder]) => folder)
    assert.deepStrictEqual(rows, LAYERS.flat())
  })
})

describe("time, chance, console and environment are for the edges", () => {
  for (
    const [what, text] of [
      ["Date.now", "export const t = () => Date.now()"],
      ["new Date()", "export const t = () => new Date()"],
      ["Math.random", "export const t = () => Math.random()"],
      ["setTimeout", "export const t = () => setTimeout(() => 0, 1)"],
      ["A timer", `export { setTimeout } from "node:timers/promises"`],
      ["console", "export const t = () => console.log(1)"],
      ["process.env", "export const t = () => process.env"]
    ] as const
  ) {
    it(`${what} fails in src/mirror and passes in src/cli`, () => {
      assert.include(lint("src/mirror", `${text}\n`), `${what} is for the edges only`)
      assert.notInclude(lint("src/cli", `${text}\n`), "for the edges only")
    })
  }

  it("a function that is called as something every object has passes", () => {
    const names = Object.getOwnPropertyNames(Object.prototype).filter((name) => /^[a-z]\w+$/i.test(name))
    const calls = names.map((name) => `export const ${name}_ = (${name}: () => number) => ${name}()`)
    assert.isAbove(calls.length, 5)
    assert.notInclude(lint("src/mirror", `${calls.join("\n")}\n`), "for the edges only")
  })
})

describe("the other rules of the house", () => {
  for (
    const [rule, place, text] of [
      ["no-explicit-any", "src/kafka/wire", "export const x: any = 1"],
      ["no-default-export", "src/kafka/wire", "export default 1"],
      [
        "no-focused-tests",
        "test/modules/kafka/wire",
        `import { it } from "@effect/vitest"\nit.only("x", () => undefined)`
      ],
      [
        "no-disabled-tests",
        "test/modules/kafka/wire",
        `import { it } from "@effect/vitest"\nit.skip("x", () => undefined)`
      ],
      ["max-lines", "src/kafka/wire", "export {}\n".repeat(601)]
    ] as const
  ) {
    it(`${rule} fails in ${place}`, () => assert.include(lint(place, `${text}\n`), rule))
  }
})
