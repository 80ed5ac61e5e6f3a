/** The steps that change a site. Every theme's histories have them, and sharedSite.ts carries them out. */
import { Dice } from "../../simulation/dice.ts"
import { isMasked, type StoredSite } from "./table.ts"

/** A pattern for the topics that the site's own team creates on east. */
export const SITE_TOPICS = "customers|signups-.*"

/** These need nobody's attention, provided that the file has no mask which must name a new topic. */
export const ORDINARY_CHANGES = ["newTopic", "newEventType", "newField", "rotateLogin", "rotateGrant"] as const

/**
 * `rotateSecret` changes `hash.secret` in the running flow, and only then replaces the copy as the guide says. During `downtime`, no
 * process runs for longer than the source keeps a tombstone.
 */
export const SITE_CHANGES = [...ORDINARY_CHANGES, "rotateSecret", "downtime"] as const
export type SiteChange = typeof SITE_CHANGES[number]

export interface SiteStep {
  readonly do: "changeSite"
  readonly what: SiteChange
}

const hasEffect = (site: StoredSite, what: SiteChange): boolean => {
  if (what === "rotateLogin") return site.login !== "none" && site.access !== "iam"
  if (what === "rotateGrant") return site.applications.includes("restricted")
  return what === "rotateSecret" ? site.transform === "hash" : true
}

/** Inserts some of the `changes` before the last step. Most come early, before any move. */
export const insertSiteSteps = <Step>(
  seed: number,
  site: StoredSite,
  changes: ReadonlyArray<SiteChange>,
  steps: ReadonlyArray<Step>
): ReadonlyArray<Step | SiteStep> => {
  const dice = new Dice(seed, "site steps")
  const possible = changes.filter((what) => hasEffect(site, what))
  const all: Array<Step | SiteStep> = [...steps]
  for (let count = isMasked(site) ? dice.int(2, 3) : dice.pick([0, 0, 1, 2]); count > 0; count--) {
    const index = Math.floor(dice.next() ** 2 * (all.length - 1))
    all.splice(index, 0, { do: "changeSite", what: dice.pick(possible) })
  }
  return all
}
