/**
 * The web page at "/", which shows each flow's state, effective guarantee and progress. Its files in src/metrics/page are served
 * without a build step and load nothing from other hosts, so the page works offline. It supports light and dark themes, keyboards,
 * screen readers and phones.
 */
import { readFileSync } from "node:fs"

/** The Content Security Policy: only this server's files, no inline script or style, and no strings assigned as markup. */
export const PAGE_POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src data:",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  "trusted-types 'none'"
].join("; ")

const SCRIPTS = [
  "main.js",
  "overall.js",
  "outdated.js",
  "flow.js",
  "flowRows.js",
  "flowTable.js",
  "summary.js",
  "advice.js",
  "migration.js",
  "search.js",
  "searchTable.js",
  "groups.js",
  "partitions.js",
  "processes.js",
  "plot.js",
  "scale.js",
  "format.js",
  "dom.js"
]

const TYPES: Readonly<Record<string, string>> = {
  html: "text/html; charset=utf-8",
  css: "text/css; charset=utf-8",
  js: "text/javascript; charset=utf-8"
}

export interface PageFile {
  readonly type: string
  readonly body: string
}

const file = (name: string): PageFile => ({
  type: TYPES[name.slice(name.lastIndexOf(".") + 1)] as string,
  body: readFileSync(new URL(`./page/${name}`, import.meta.url), "utf8")
})

/** The page's files by URL path. */
export const PAGE_FILES: Readonly<Record<string, PageFile>> = {
  "/": file("index.html"),
  ...Object.fromEntries(["style.css", ...SCRIPTS].map((name) => [`/page/${name}`, file(name)]))
}
