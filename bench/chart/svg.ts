/** Draws the comparison as horizontal bars. The picture has its own background, so it is legible on a page of either theme. */
import { type Mirror, MIRRORS, type Panel, type Section } from "./comparison.ts"

const WIDTH = 860
const MARGIN = 20
const LABEL_WIDTH = 190
const PANEL_WIDTH = 325
/** The rest of a panel is for the number after the longest bar. */
const PLOT_WIDTH = 225
const BAR_STEP = 15
const BAR_HEIGHT = 12
const ROW_GAP = 12
const HEADING_HEIGHT = 38
const LEGEND_HEIGHT = 34

const NAMES: Readonly<Record<Mirror, string>> = {
  onceover: "onceover, exactly-once",
  "mm2-eos": "MirrorMaker 2, exactly-once",
  "at-least-once": "onceover, at-least-once",
  mm2: "MirrorMaker 2, at-least-once"
}

const STYLE = `<style>
svg { font: 13px -apple-system, "Segoe UI", Helvetica, Arial, sans-serif; fill: #1f2328 }
.page { fill: #ffffff } .rule { stroke: #d1d9e0 }
.heading { font-weight: 600; font-size: 14px } .note { fill: #59636e; font-size: 12px; font-weight: 400 }
.number { font-size: 12px } .lost { fill: #a8350a; font-weight: 600 }
.onceover { fill: #2f81f7 } .at-least-once { fill: #96c3ff } .mm2 { fill: #c2c9d1 } .mm2-eos { fill: #7d8791 }
@media (prefers-color-scheme: dark) {
  svg { fill: #f0f6fc }
  .page { fill: #0d1117 } .rule { stroke: #3d444d }
  .note { fill: #9198a1 } .lost { fill: #ffa657 } .mm2 { fill: #a5aeb8 } .mm2-eos { fill: #5b646e }
}
</style>`

const element = (name: string, attributes: Readonly<Record<string, string | number>>, content = ""): string => {
  const written = Object.entries(attributes)
    .map(([key, value]) => `${key}="${typeof value === "number" ? Number(value.toFixed(1)) : value}"`)
  return `<${name} ${written.join(" ")}${content === "" ? "/>" : `>${content}</${name}>`}`
}

const drawLegend = (): Array<string> =>
  MIRRORS.flatMap((mirror, n) => {
    const x = MARGIN + n * 205
    return [
      element("rect", { class: mirror, x, y: MARGIN, width: BAR_HEIGHT, height: BAR_HEIGHT }),
      element("text", { x: x + 18, y: MARGIN + 11 }, NAMES[mirror])
    ]
  })

/** The axis starts at 0. `tops` has the top of each row. */
const drawPanel = ({ rows }: Panel, x: number, tops: ReadonlyArray<number>): Array<string> => {
  const scale = PLOT_WIDTH / Math.max(...rows.flat().map(({ value }) => value))
  return rows.flatMap((bars, row) =>
    bars.flatMap((bar, n) => {
      const y = (tops[row] ?? 0) + n * BAR_STEP
      const middle = y + BAR_HEIGHT / 2
      return [
        element("rect", { class: bar.mirror, x, y, width: bar.value * scale, height: BAR_HEIGHT }),
        element(
          "text",
          { class: bar.isLost ? "number lost" : "number", x: x + bar.value * scale + 5, y: middle + 4 },
          bar.isLost ? `${bar.text} (worse)` : bar.text
        )
      ]
    })
  )
}

const drawSection = ({ labels, panels, title }: Section, top: number) => {
  const baseline = top + 24
  const parts = [
    element("line", { class: "rule", x1: MARGIN, x2: WIDTH - MARGIN, y1: top, y2: top }),
    element("text", { class: "heading", x: MARGIN, y: baseline }, title)
  ]
  const tops: Array<number> = []
  let bottom = top + HEADING_HEIGHT
  for (const [row, lines] of labels.entries()) {
    tops.push(bottom)
    parts.push(...lines.map((line, n) => element("text", { x: MARGIN, y: bottom + 11 + n * BAR_STEP }, line)))
    bottom += Math.max(...panels.map(({ rows }) => rows[row]?.length ?? 0)) * BAR_STEP + ROW_GAP
  }
  for (const [n, panel] of panels.entries()) {
    const x = MARGIN + LABEL_WIDTH + n * PANEL_WIDTH
    const note = element("tspan", { class: "note", dx: 6 }, `${panel.unit}, ${panel.better} is better`)
    parts.push(element("text", { class: "heading", x, y: baseline }, panel.title + note), ...drawPanel(panel, x, tops))
  }
  return { parts, bottom }
}

export const drawChart = (sections: ReadonlyArray<Section>): string => {
  const body = drawLegend()
  let height = MARGIN + LEGEND_HEIGHT - 8
  for (const section of sections) {
    const { bottom, parts } = drawSection(section, height)
    body.push(...parts)
    height = bottom
  }
  const note = "Each bar is the median of three rounds. The at-least-once bars of onceover use consumer mode."
  body.push(element("text", { class: "note", x: MARGIN + LABEL_WIDTH, y: height + 10 }, note))
  height += MARGIN + 6
  const content = [
    "",
    "<!-- Generated from docs/reference/performance.md and bench/tables.md by npm run docs. Do not edit. -->",
    "<title>onceover compared with MirrorMaker 2</title>",
    STYLE,
    element("rect", { class: "page", width: WIDTH, height, rx: 6 }),
    ...body,
    ""
  ]
  const size = { width: WIDTH, height, viewBox: `0 0 ${WIDTH} ${height}` }
  return `${element("svg", { xmlns: "http://www.w3.org/2000/svg", role: "img", ...size }, content.join("\n"))}\n`
}
