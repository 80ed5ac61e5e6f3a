/** Where things of this project are, whatever folder the tests were started from. */
import { mkdirSync, mkdtempSync, readFileSync } from "node:fs"
import { join, resolve } from "node:path"

export const projectRoot = resolve(import.meta.dirname, "../..")

/** A new folder under .work, which git ignores. The caller removes it. */
export const makeWorkFolder = (prefix: string): string => {
  const parent = join(projectRoot, ".work")
  mkdirSync(parent, { recursive: true })
  return mkdtempSync(join(parent, `${prefix}-`))
}

export interface Versions {
  readonly kafka: string
  readonly kafkaOld: string
  /** The other versions that `npm test -- versions` runs. */
  readonly kafkaTested: ReadonlyArray<string>
  /** The first version with share groups. */
  readonly kafkaFirstShare: string
  /** The ZooKeeper-mode version of the integration tests. */
  readonly kafkaZooKeeper: string
  readonly apicurio: string
  readonly log4j: string
  readonly mirrorMaker: string
}

/** The pinned versions, from the one place that has them. */
export const versions = JSON.parse(readFileSync(join(projectRoot, "scripts/versions.json"), "utf8")) as Versions
