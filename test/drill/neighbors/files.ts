/** The files of the theme `neighbors`, and the wrong edits to them. */
import { Effect } from "effect"
import { parse } from "yaml"
import type { Side } from "../clusters.ts"
import { FILE, type Settings } from "../setup.ts"
import { findPurpose } from "../site/table.ts"
import type { Site } from "./site.ts"
import { type ClusterName, type FileEdit, MIRRORED, type Rollout } from "./steps.ts"

/** A copy of the file that is right today, which `undo` restores. */
export const RIGHT_FILE = "/etc/onceover/right.yaml"
/** Two hosts can have different files. */
const EDITED_FILE = "/etc/onceover/edited.yaml"
export const SECOND_FILE = "/etc/onceover/second.yaml"

interface Config {
  readonly clusters: Readonly<Record<string, Settings>>
  readonly flows: readonly [Settings, ...ReadonlyArray<Settings>]
}

export const opposite = (side: ClusterName): Side => side === "east" ? "west" : "east"

export const readConfig = (site: Site, path: string): Config => JSON.parse(site.files.get(path)!) as Config

/** The file's aliases, each with its address. */
export const describeClusters = (site: Site, path: string): string =>
  Object.entries(readConfig(site, path).clusters)
    .map(([alias, settings]) => `${alias}=${settings["bootstrap.servers"]}`)
    .toSorted()
    .join(" ")

export const nameFlow = (flow: Settings): string => String(flow["name"] ?? `${flow["source"]}->${flow["target"]}`)

export const isRight = (site: Site, path: string): boolean => site.files.get(path) === site.files.get(RIGHT_FILE)

const withFlow = (config: Config, settings: Settings): Config => ({
  ...config,
  flows: [{ ...config.flows[0], ...settings }]
})

/** JSON is YAML. */
const writeConfig = (site: Site, path: string, config: Config): void => {
  site.files.set(path, JSON.stringify(config))
  site.mayMerge ||= config.flows.some((flow) => flow["on.target.in.use"] === "continue")
}

export const changeFlow = (site: Site, path: string, settings: Settings): void =>
  writeConfig(site, path, withFlow(readConfig(site, path), settings))

export const excludeTopic = (site: Site, path: string, topic: string): void => {
  const excluded = readConfig(site, path).flows[0]["topics.exclude"] ?? []
  changeFlow(site, path, { "topics.exclude": [excluded, topic].flat() })
}

/** Takes the service's file as the right one from now on. */
export const acceptFile = (site: Site): void => {
  const earlier = site.files.get(RIGHT_FILE)
  if (earlier !== undefined) site.earlierFiles.push(earlier)
  site.files.set(RIGHT_FILE, site.files.get(FILE)!)
}

/** `write` puts the new file at the path. */
export const rollOut = Effect.fnUntraced(function*(site: Site, by: Rollout, write: (path: string) => void) {
  if (by === "restart") yield* site.stopServices
  write(by === "add" ? EDITED_FILE : FILE)
  if (by === "add") site.hosts.set("p4", EDITED_FILE)
  if (by === "reload") {
    site.note("kill -HUP")
    for (const process of site.services.values()) process.signal("SIGHUP")
  }
  yield* site.startServices
})

export const selectIntervals = ({ scene }: Site): Settings =>
  Object.fromEntries(Object.entries(scene.settings).filter(([key]) => key.endsWith(".interval.seconds")))

export const toCluster = (site: Site, name: ClusterName): Settings => ({
  "bootstrap.servers": site.embedded[name].bootstrap,
  ...site.embedded[name].security.login
})

/** Runs `init`, and adds the settings to its file. Returns false if `init` wrote none. */
export const runInit = Effect.fnUntraced(
  function*(site: Site, path: string, from: Side, topics: ReadonlyArray<string>, settings: Settings) {
    const to = opposite(from)
    const { code } = yield* site.runCommand([
      "init",
      ...["--source", site.embedded[from].bootstrap, "--source-alias", from],
      ...["--target", site.embedded[to].bootstrap, "--target-alias", to],
      ...["--for", findPurpose(site.shared.values) ?? "migration", "--out", path],
      ...site.shared.passLogin("source", from),
      ...site.shared.passLogin("target", to),
      ...settings["offsets"] === "equal" ? ["--offsets", "equal"] : [],
      ...topics.flatMap((topic) => ["--topic", topic])
    ])
    if (code === 0) writeConfig(site, path, withFlow(parse(site.files.get(path)!) as Config, settings))
    return code === 0
  }
)

export const writeFirstFile = Effect.fnUntraced(function*(site: Site) {
  const { namesTopics, settings } = site.scene
  if (findPurpose(site.shared.values) === undefined) {
    const flow = { source: "east", target: "west", topics: namesTopics ? MIRRORED : [".*"] }
    writeConfig(site, FILE, {
      clusters: { east: toCluster(site, "east"), west: toCluster(site, "west") },
      flows: [{ ...flow, "replication.policy": "identity", ...settings }]
    })
  } else if (!(yield* runInit(site, FILE, "east", namesTopics ? MIRRORED : [], settings))) {
    return yield* Effect.die(new Error("init wrote no file"))
  }
  site.files.set(FILE, site.shared.render({ ...readConfig(site, FILE) }))
  acceptFile(site)
})

type Edit = (config: Config, site: Site) => Config

const useAddresses = (east: ClusterName, west: ClusterName): Edit => (config, site) => ({
  ...config,
  clusters: { east: toCluster(site, east), west: toCluster(site, west) }
})

const BACKWARD = { source: "west", target: "east" }
const NEW_NAME = { name: "renamed" }
const NEW_GROUP = { "group.id": "onceover-regrouped" }

const EDITS: Readonly<Record<FileEdit, Edit>> = {
  swapAddresses: useAddresses("west", "east"),
  swapDirection: (config) => withFlow(config, BACKWARD),
  readNorth: useAddresses("north", "west"),
  writeNorth: useAddresses("east", "north"),
  readWest: useAddresses("west", "west"),
  writeEast: useAddresses("east", "east"),
  renameClusters: (config, site) => ({
    ...withFlow(config, { source: "old", target: "new" }),
    clusters: { old: toCluster(site, "east"), new: toCluster(site, "west") }
  }),
  renameFlow: (config) => withFlow(config, NEW_NAME),
  renameGroup: (config) => withFlow(config, NEW_GROUP),
  renameBoth: (config) => withFlow(config, { ...NEW_NAME, ...NEW_GROUP }),
  addOpposite: (config) => {
    const [flow] = config.flows
    return { ...config, flows: [flow, { ...flow, ...BACKWARD, name: "back", "group.id": "onceover-back" }] }
  }
}

/** For a file that is right. */
export const renewLogins = (site: Site): void =>
  writeConfig(site, FILE, useAddresses("east", "west")(readConfig(site, FILE), site))

export const editFile = (site: Site, edit: FileEdit, path: string): void =>
  writeConfig(site, path, EDITS[edit](readConfig(site, RIGHT_FILE), site))
