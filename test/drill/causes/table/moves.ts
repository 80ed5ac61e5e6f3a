/** What goes wrong after a group or the whole site has moved. */
import { Effect } from "effect"
import { move } from "../../healthy/operator.ts"
import type { HealthySite } from "../../healthy/site.ts"
import { DAY_MS } from "../../healthy/steps.ts"
import { startApplications, stopApplications } from "../../healthy/teams.ts"
import { runCommand } from "../../injured/advice.ts"
import { FILE } from "../../setup.ts"
import { type Causes, consumerGroup, ORDERS, REVERSIBLE } from "../cause.ts"

/** Its other flow would have to move too. */
const ALONE = { ...REVERSIBLE, hasOtherFlow: false }
const REPORTS = consumerGroup("reports")

const moveAndRest = (site: HealthySite) => Effect.andThen(move(site, { do: "move" }), Effect.sleep(70_000))

/** The applications stay stopped. */
const promote = Effect.fnUntraced(function*(site: HealthySite) {
  yield* stopApplications(site)
  yield* runCommand(site, "promote", FILE, "--to", "west")
  site.primary = "west"
})

const moveGroup = Effect.fnUntraced(function*(site: HealthySite) {
  yield* site.clients.east.commit(REPORTS, undefined, ORDERS, 1)
  yield* runCommand(site, "promote", FILE, "--to", "west", "--group", REPORTS.name)
})

export const MOVES: Causes = {
  "producer-left-behind": {
    code: "records-past-cut",
    scene: ALONE,
    begin: Effect.fnUntraced(function*(site) {
      yield* promote(site)
      yield* Effect.sleep(40_000)
      site.embedded.east.append("orders", 0, [{ value: "late" }])
    })
  },
  "old-primary-down": {
    code: "primary-unprotected",
    scene: ALONE,
    begin: Effect.fnUntraced(function*(site) {
      yield* promote(site)
      site.down.add("east")
      for (const process of site.services.values()) process.disconnect("east")
      return () => void site.down.delete("east")
    }),
    repairedOn: /is back|returns/
  },
  "config-changed-on-old-primary": {
    code: "config-conflict",
    scene: ALONE,
    begin: (site) =>
      Effect.map(
        moveAndRest(site),
        () => site.cluster("standby").configure("topic", "orders", { "retention.ms": `${30 * DAY_MS}` })
      )
  },
  "namesake-after-a-move": {
    code: "topic-on-both-sides",
    scene: ALONE,
    begin: Effect.fnUntraced(function*(site) {
      yield* moveAndRest(site)
      for (const cluster of [site.embedded.east, site.embedded.west]) {
        cluster.createTopic("invoices")
        cluster.append("invoices", 0, [{ value: cluster.bootstrap }])
      }
    }),
    holds: /intended/
  },
  "grant-revoked-after-a-move": {
    code: "acl-revoked",
    scene: { ...ALONE, settings: { "sync.acls": "all" } },
    begin: Effect.fnUntraced(function*(site) {
      site.cluster("primary").acls.add("ALLOW app READ topic orders")
      yield* Effect.sleep(70_000)
      yield* moveAndRest(site)
      site.cluster("primary").acls.remove("ALLOW app READ topic orders")
    })
  },
  "moved-group-goes-back": {
    code: "group-on-both-sides",
    scene: ALONE,
    begin: (site) => Effect.andThen(moveGroup(site), site.clients.east.commit(REPORTS, undefined, ORDERS, 2))
  },
  "moved-group-deleted": {
    code: "moved-offsets-gone",
    scene: ALONE,
    begin: (site) => Effect.andThen(moveGroup(site), Effect.asVoid(site.clients.west.deleteGroup(REPORTS.name)))
  },
  "reversed-in-part": {
    code: "topic-not-reversed",
    scene: ALONE,
    begin: Effect.fnUntraced(function*(site) {
      yield* promote(site)
      yield* startApplications(site)
      yield* runCommand(site, "reverse", FILE, "--topic", "orders")
    }),
    holds: /needs a copy/
  }
}
