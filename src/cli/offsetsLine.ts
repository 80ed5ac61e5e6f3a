/** Parses the arguments of `onceover offsets`. */
import type { OffsetsQuestion, OffsetsRequest } from "../commands/offsets.ts"
import { type Options, reject } from "./arguments.ts"
import type { SparkRequest } from "./sparkCommand.ts"

export interface OffsetsLine {
  readonly command: "offsets"
  readonly file: string
  readonly json: boolean
  readonly request: OffsetsRequest
  /** The file that holds the positions of a "checkpoint" request. */
  readonly fromFile?: string
  /** Set instead if a Spark checkpoint holds them. */
  readonly spark?: SparkRequest
}

const parseQuestion = (action: string, { forbid, has, number, text }: Options): OffsetsQuestion => {
  const [group, reverse, commit] = [text("group"), has("reverse"), has("commit")]
  if (action === "list" || group === null) forbid(["as", "rewind"], "belongs to offsets translate --group")
  if (reverse) forbid(["as", "rewind"], "cannot be combined with --reverse")
  if (!commit) forbid(["rewind"], "needs --commit")
  if (action === "list") {
    forbid(
      ["topic", "partition", "offset", "reverse", "commit", "all-groups", "from-file", "spark-checkpoint"],
      "belongs to offsets translate"
    )
    return { kind: "list", group }
  }
  const checkpoint = ["from-file", "spark-checkpoint"].find(has)
  if (checkpoint !== undefined) {
    forbid(["group", "all-groups", "topic", "partition", "offset", "commit"], `cannot be combined with --${checkpoint}`)
    return { kind: "checkpoint", positions: [], reverse }
  }
  if (has("all-groups")) {
    forbid(["group", "topic", "partition", "offset"], "cannot be combined with --all-groups")
    return { kind: "all-groups", reverse, commit }
  }
  if (group !== null) {
    forbid(["topic", "partition", "offset"], "cannot be combined with --group")
    const as = text("as")
    if (as === "") reject("--as needs a group id")
    return { kind: "group", group, reverse, commit, ...as !== null && { as }, ...has("rewind") && { rewind: true } }
  }
  const topic = text("topic") ??
    reject("translate needs --group GROUP, --all-groups, --from-file PATH, or --topic TOPIC with --offset N")
  forbid(["commit"], "needs --group or --all-groups")
  const partition = number("partition") ?? 0
  const offset = number("offset") ?? reject("translate needs --offset N")
  return { kind: "position", topic, partition, offset, reverse }
}

const parseSpark = ({ forbid, has, text }: Options): Pick<OffsetsLine, "spark"> => {
  const folder = text("spark-checkpoint")
  if (folder === null) {
    forbid(["out"], "needs --spark-checkpoint")
    return {}
  }
  forbid(["from-file"], "cannot be combined with --spark-checkpoint")
  const out = text("out") ?? reject("--spark-checkpoint needs --out DIR")
  if ([folder, out].some((path) => /^\w+:\//.test(path))) {
    reject("--spark-checkpoint and --out take the path of a local folder; download the checkpoint, and upload its copy")
  }
  return { spark: { folder, out, flow: text("flow"), reverse: has("reverse") } }
}

export const parseOffsets = (options: Options, [action, file = "", extra]: ReadonlyArray<string>): OffsetsLine => {
  if (action !== "list" && action !== "translate") {
    return reject(`offsets needs list or translate${action === undefined ? "" : `, but got "${action}"`}`)
  }
  if (file === "") reject(`offsets ${action} needs the path of a configuration file`)
  if (extra !== undefined) reject(`offsets ${action} takes one configuration file, but got "${extra}" too`)
  const request = { flow: options.text("flow"), question: parseQuestion(action, options) }
  const fromFile = options.text("from-file")
  const checkpoint = { ...fromFile === null ? {} : { fromFile }, ...parseSpark(options) }
  return { command: "offsets", file, json: options.has("json"), request, ...checkpoint }
}
