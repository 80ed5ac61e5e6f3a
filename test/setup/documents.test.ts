/** Everything that the documentation refers to exists: files, headings and npm scripts. */
import { assert, describe, it } from "@effect/vitest"
import { existsSync, readdirSync, readFileSync } from "node:fs"
import { dirname, join, relative } from "node:path"
import { projectRoot } from "../kit/paths.ts"

const listFiles = (folder: string): ReadonlyArray<string> =>
  readdirSync(join(projectRoot, folder), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && !entry.parentPath.includes("node_modules"))
    .map((entry) => relative(projectRoot, join(entry.parentPath, entry.name)))

/** The folders of what users get: the program, the deployments with their alerts, and the examples. */
const SHIPPED = ["bin", "deploy", "examples", "src"]
const FOLDERS = [...SHIPPED, "bench", "browser", "docs", "scripts", "test", "testcontainers"]

const files = [...readdirSync(projectRoot), ...FOLDERS.flatMap(listFiles)]
const pages = files.filter((file) => file.endsWith(".md"))

const read = (path: string): string => readFileSync(join(projectRoot, path), "utf8")
const exists = (path: string): boolean => existsSync(join(projectRoot, path))

const toAnchor = (heading: string): string => heading.toLowerCase().replaceAll(/[^\w -]/g, "").replaceAll(" ", "-")

/** The anchors that GitHub gives a page's headings. */
const anchorsOf = (page: string): ReadonlyArray<string> =>
  [...read(page).matchAll(/^#+ (.+)$/gm)].map(([, heading = ""]) => toAnchor(heading))

/** Outside a page, a link is `PATH`, `PATH#anchor` or `PATH, "Heading"`, with the path from the project's root. */
const PRINTED_LINK = /(?<![\w/-])(?:\.*\/)*((?:docs|deploy)\/[\w/-]+\.md)(?:#([a-z0-9][\w-]*)|, \\?"([^"\\]+))?/g

const listPrintedLinks = (text: string) =>
  [...text.matchAll(PRINTED_LINK)].map(([, page = "", anchor, heading]) => ({
    page,
    anchor: heading === undefined ? anchor : toAnchor(heading)
  }))

describe("the documentation", () => {
  it("links only to files and headings that exist", () => {
    const broken = pages.flatMap((page) =>
      [...read(page).matchAll(/\]\((?!https?:)([^)#\s]*)(?:#([^)\s]+))?\)/g)].filter(([, link = "", anchor]) => {
        const target = link === "" ? page : join(dirname(page), link)
        return !exists(target) || (anchor !== undefined && !anchorsOf(target).includes(anchor))
      }).map(([link]) => `${page}: ${link}`)
    )
    assert.deepStrictEqual(broken, [])
  })

  it("has each page and section that the program, the alerts, the chart and the examples name", () => {
    const links = SHIPPED.flatMap(listFiles).filter((file) => !pages.includes(file))
      .flatMap((file) => listPrintedLinks(read(file)).map((link) => ({ file, ...link })))
    const broken = links.filter(({ anchor, page }) =>
      !exists(page) || (anchor !== undefined && !anchorsOf(page).includes(anchor))
    )
    assert.deepStrictEqual(broken, [])
    // Each form is found, so that a wrong pattern cannot pass.
    assert.includeDeepMembers(links, [
      { file: "src/metrics/page/index.html", page: "docs/reference/findings.md", anchor: undefined },
      { file: "deploy/prometheus/rules.yaml", page: "docs/guides/recovery.md", anchor: "east-is-down" },
      {
        file: "src/checks/failover/deletionFindings.ts",
        page: "docs/guides/recovery.md",
        anchor: "a-topic-was-deleted"
      }
    ])
  })

  it("lists each page of the manual in the README", () => {
    const unlisted = pages.filter((page) => page.startsWith("docs/") && !read("README.md").includes(`](${page})`))
    assert.deepStrictEqual(unlisted, [])
  })

  it("has the section that each alert names as its runbook", () => {
    const alerts = read("deploy/prometheus/rules.yaml").split("- alert: ").slice(1)
    const broken = alerts.filter((alert) => {
      const [, page = "", anchor = ""] = /^ +runbook: (\S+)#(\S+)$/m.exec(alert) ?? []
      return !pages.includes(page) || !anchorsOf(page).includes(anchor)
    })
    assert.isNotEmpty(alerts)
    assert.deepStrictEqual(broken, [])
  })

  it("names only source and test files that exist", () => {
    const cited = pages.flatMap((page) =>
      [...read(page).matchAll(/(?<![\w/])(?:src|test|scripts)\/[\w/.]+\.ts\b/g)].map(([file]) => ({ page, file }))
    )
    assert.isAbove(cited.length, 25)
    assert.deepStrictEqual(cited.filter(({ file }) => !exists(file)), [])
  })

  it("names a test for each of the 25 common problems of mirrors", () => {
    const numbers = [...read("test/README.md").matchAll(/^\| (\d+) \|.+\.test\.ts`/gm)].map(([, n]) => Number(n))
    assert.deepStrictEqual(numbers, Array.from({ length: 25 }, (_, n) => n + 1))
  })

  it("names only npm scripts that exist", () => {
    const { scripts } = JSON.parse(read("package.json")) as { readonly scripts: Readonly<Record<string, string>> }
    const missing = pages.flatMap((page) =>
      [...read(page).matchAll(/npm run ([a-z0-9:-]+)/g)].map(([, name = ""]) => name)
        .filter((name) => !Object.hasOwn(scripts, name)).map((name) => `${page}: npm run ${name}`)
    )
    assert.deepStrictEqual(missing, [])
  })
})

const sources = listFiles("src").filter((name) => /\.[jt]s$/.test(name))

it("the source's comments name only files that exist", () => {
  const cited = sources.flatMap((source) => {
    const comments = read(source).match(/^\s*(\/\*\*|\* |\/\/).*/gm)?.join("\n").replaceAll(/https?:\S+/g, "") ?? ""
    return [...comments.matchAll(/(?<![\w/.*-])[\w./-]*\w\.(?:ts|md)\b/g)].map(([name]) => ({ source, name }))
  })
  assert.isAbove(cited.length, 25)
  // A comment may give a path from its own folder, or only the end of a path.
  const missing = cited.filter(({ name, source }) =>
    !exists(join(dirname(source), name)) && !files.some((file) => `/${file}`.endsWith(`/${name}`))
  )
  assert.deepStrictEqual(missing, [])
})

it("the source and the manual avoid the phrases that readers misunderstood", () => {
  const found = [...sources, ...pages].flatMap((file) =>
    read(file).match(/\b(anew|for good|cannot be told|sees to it|in force)\b/gi)?.map((phrase) =>
      `${file}: ${phrase}`
    ) ?? []
  )
  assert.deepStrictEqual(found, [])
})
