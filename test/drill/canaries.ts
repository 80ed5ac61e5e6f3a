/**
 * Canaries: a deliberate bug for each invariant, which the drill must detect. They are applied in memory, so src has no test
 * switches. After a refactoring, update a patch that no longer matches so that it plants the same bug.
 */
import type { Patch } from "./hooks.ts"
import type { Violation } from "./oracle/violation.ts"

export interface Canary extends Patch {
  readonly invariant: Violation["invariant"]
  /** A history in histories/ that passes without the bug. */
  readonly script: string
  /** Further changes, if the product has several guards against the bug. */
  readonly more?: ReadonlyArray<Patch>
}

const EARLY_OFFSETS: Patch = {
  file: "sync/groups/groupSync.ts",
  find: /\.\.\.request\.target, \.\.\.commit/,
  replace: "$&, offset: Math.max(0, commit.offset - 2)"
}

export const CANARIES: Readonly<Record<string, Canary>> = {
  "aborts-in-the-same-epoch": {
    invariant: 6,
    file: "txn/producer/transactionalProducer.ts",
    find: /added !== undefined &&/,
    replace: "false &&",
    script: "produce-after-its-abort"
  },
  "forgets-local-groups": {
    invariant: 28,
    file: "sync/groups/localGroups.ts",
    find: /stored === undefined \|\|/,
    replace: "true ||",
    script: "application-at-both-sites"
  },
  "advances-the-frontier-early": {
    invariant: 1,
    file: "offsets/frontiers.ts",
    find: /found\.get\(name\) \?\? to/,
    replace: "to",
    script: "frontier-of-a-stopped-partner"
  },
  "passes-the-cut": {
    invariant: 1,
    file: "offsets/searches.ts",
    find: /cut === undefined \? Infinity/,
    replace: "true ? Infinity",
    script: "resume-after-writes-in-a-pause"
  },
  "stores-no-fingerprint": {
    invariant: 11,
    file: "offsets/laneRecords.ts",
    find: /headers: encodeFingerprints\(record\)/,
    replace: "headers: []",
    script: "restore-after-a-kill"
  },
  "replays-into-a-promoted-topic": {
    invariant: 3,
    file: "commands/session/deadLetters/writer.ts",
    find: /return obstacle === null/,
    replace: "return true",
    script: "dead-letters-during-promotion"
  },
  "replays-dead-letters-twice": {
    invariant: 6,
    file: "commands/session/deadLetters/writer.ts",
    find: /\.\.\.toDeadLetterSlot\(at\)/,
    replace: "$&, topicId: String(replay.slot ??= globalThis.slots = (globalThis.slots ?? 0) + 1)",
    script: "dead-letters-killed-and-raced"
  },
  "commits-early-offsets": {
    invariant: 2,
    ...EARLY_OFFSETS,
    script: "planned-promotion"
  },
  "finds-stranded-records-too-late": {
    invariant: 5,
    file: "commands/promote/account.ts",
    find: /names\.size === 0/,
    replace: "true",
    script: "stranded-by-an-interrupted-promotion"
  },
  "syncs-promoted-groups": {
    invariant: 3,
    file: "flow/state/topicStates.ts",
    find: /promoted: \[\](?=,\s+stranded)/,
    replace: `promoted: ["groups"]`,
    script: "planned-promotion"
  },
  "deletes-despite-a-cut": {
    invariant: 4,
    file: "sync/configs/deletions.ts",
    find: /const cuts = listCuts\(records\)/,
    replace: "const cuts = []",
    script: "source-deleted-after-cut"
  },
  "adopts-archived-records": {
    invariant: 6,
    file: "progress/start/prepare.ts",
    find: /listBacklog\?\.\(at\) \?\? rangeSet\(listRedelivered\(at\)\)/,
    replace: "[]",
    script: "guarantee-switch-with-archived-records"
  },
  "trusts-the-share-group": {
    invariant: 11,
    file: "progress/repair/flowRepairs.ts",
    find: /subtract\(EVERY_OFFSET, of\(at\)\)/,
    replace: "EVERY_OFFSET",
    script: "quota-on-a-share-group"
  },
  "mirrors-on-after-a-freeze": {
    invariant: 6,
    file: "flow/commands/follower.ts",
    find: /endMs - this.#readAtMs >= STALE_MS/,
    replace: "false",
    script: "frozen-during-replay"
  },
  "takes-a-denied-read-for-empty": {
    invariant: 3,
    file: "flow/control/controlLog.ts",
    find: /assertMayRead\(\{.*\}\)([^]*yield\* )(findTopic\(target, this.#name\))/,
    replace: "Effect.void$1Effect.orElseSucceed($2, () => void this.#problems.set(`create`, `denied`))",
    script: "control-topic-denied-after-failover"
  },
  "passes-a-gap-silently": {
    invariant: 5,
    file: "progress/gaps/gapPolicy.ts",
    find: /gaps\.length === 0/,
    replace: "true",
    script: "loss-during-drain"
  },
  "promotes-despite-a-refusal": {
    invariant: 5,
    file: "commands/runner.ts",
    find: /all\.some\(isStopped\)/,
    replace: "false",
    script: "planned-promotion"
  },
  "advises-the-wrong-skip": {
    invariant: 6,
    file: "flow/findings/commandText.ts",
    find: /String\(value\)/,
    replace: `String(name === "offset" ? value - 1 : value)`,
    script: "rejected-record"
  },
  "follows-a-deleted-copy": {
    invariant: 1,
    file: "offsets/bounds.ts",
    find: /anywhere\("recreated-target"\)/,
    replace: "[]",
    script: "recreated-target-first-records"
  },
  "overlooks-a-reset": {
    invariant: 7,
    file: "sync/groups/laterOffsets.ts",
    find: /records === 0/,
    replace: "true",
    script: "reset-before-promotion"
  },
  "carries-no-config-back": {
    invariant: 8,
    file: "sync/configs/configPlan.ts",
    find: /selectChanges\(wanted,/,
    replace: "selectChanges([],",
    script: "round-trip"
  },
  "adopts-no-topic": {
    invariant: 9,
    file: "topics/adoption.ts",
    find: /reason === null \? \[topic\] : \[\]/,
    replace: "[]",
    script: "round-trip"
  },
  "advises-leaving-every-topic": {
    invariant: 10,
    file: "commands/reverse/strandedFindings.ts",
    find: /\[topic\], "leave"(?=\)\n)/,
    replace: `null, "leave"`,
    script: "stranded-in-two-topics"
  },
  "never-leads-again": {
    invariant: 11,
    file: "flow/control/leader.ts",
    find: /left <= 0\) this\.#setLeading\(false\)/,
    replace: "left <= 0) this.#stepDown()",
    script: "pause-between-lease-and-session"
  },
  // It also shows that the tiny budgets take effect.
  "reads-no-history-block": {
    invariant: 11,
    file: "offsets/restoreSnapshot.ts",
    find: /runs\.linkedEnds\.source > 0/,
    replace: "false",
    script: "group-in-a-merged-range"
  },
  "stays-ready-without-a-target": {
    invariant: 12,
    file: "checks/failover/readiness/readinessWatch.ts",
    find: /\.\.\.judgeForFlow\(flow, findings\), /,
    replace: "",
    script: "ready-until-the-target-is-silent"
  },
  "reports-too-few-rereads": {
    invariant: 12,
    ...EARLY_OFFSETS,
    script: "ready-until-the-target-is-silent"
  },
  "holds-groups-without-cause": {
    invariant: 11,
    file: "offsets/unreadRecords.ts",
    find: /Math\.min\(back\.began, firstCopy\)/,
    replace: "Math.max(current + 1, firstCopy)",
    script: "group-synced-after-reverse"
  },
  "forgets-findings-in-an-outage": {
    invariant: 13,
    file: "checks/failover/readiness/readinessVerdict.ts",
    find: /\.\.\.findings, \.\.\.kept/,
    replace: "...findings",
    script: "finding-outlives-leader-and-source"
  },
  "forces-without-the-gaps": {
    invariant: 13,
    file: "checks/failover/gapFindings.ts",
    find: /used\.has\(topic\)/,
    replace: "false",
    script: "loss-outlives-restart-and-source"
  },
  "accepts-a-gap-at-a-restart": {
    invariant: 13,
    file: "progress/gaps/gapPolicy.ts",
    find: /yield\* this\.#decide\(open\)/,
    replace:
      "yield* this.#blocking.size > 0 ? this.#decide(open) : store.write(open.map((gap) => planGap({ ...gap, isAccepted: true })))",
    script: "loss-outlives-restart-and-source"
  },
  "accepts-a-gap-at-once": {
    invariant: 13,
    file: "progress/gaps/gapPolicy.ts",
    find: /this\.#options\.flow\.onSourceGap === "continue"/,
    replace: "true",
    script: "loss-outlives-restart-and-source"
  },
  "forces-without-the-findings": {
    invariant: 13,
    file: "commands/promote/serviceVerdict.ts",
    find: /recallFindings\(verdict\)/,
    replace: "[]",
    script: "finding-outlives-leader-and-source"
  },
  "overlooks-held-records": {
    invariant: 15,
    file: "flow/account.ts",
    find: /between\(end, facts\.highWatermark \?\? end\)/,
    replace: `EMPTY`,
    script: "records-behind-a-transaction"
  },
  "times-a-stall-from-its-start": {
    invariant: 15,
    file: "progress/lag/openTransactions.ts",
    find: /isTimed = this\.#previous\.has\(partition\) && .*/,
    replace: `isTimed = true`,
    script: "open-transaction-across-a-restart"
  },
  "overlooks-left-out-records": {
    invariant: 15,
    file: "flow/account.ts",
    find: /leftOut: subtract\(intersect\(leftOut, retained\), waiting\)/,
    replace: `leftOut: EMPTY`,
    script: "absences-on-a-standby"
  },
  "overlooks-a-passed-gap": {
    invariant: 15,
    file: "checks/failover/gapFindings.ts",
    find: /!isBlocking\(gap\)/,
    replace: `false`,
    script: "absences-on-a-standby"
  },
  "takes-any-deletion-for-retention": {
    invariant: 15,
    file: "integrity/differences/judge.ts",
    find: /observed\.copyFill === "full"/,
    replace: `true`,
    script: "copies-deleted-before-promotion"
  },
  "takes-a-hidden-topic-for-deleted": {
    invariant: 15,
    file: "progress/lag/hiddenTopics.ts",
    find: /!deleted\.has\(topic\)/,
    replace: `false`,
    script: "grants-revoked-before-promotion"
  },
  "advises-an-offset-before-purged-records": {
    invariant: 6,
    file: "checks/failover/groupDifferences.ts",
    find: /"to-offset": deletedUnread\.targetOffset/,
    replace: "$& - 1",
    script: "groups-differ-on-the-standby"
  },
  "ignores-accepted-findings": {
    invariant: 5,
    file: "config/acceptedFindings.ts",
    find: /entries\.length > 0/,
    replace: "false",
    script: "accepted-finding"
  },
  "passes-a-masked-field": {
    invariant: 33,
    file: "mirror/transforms/maskJson.ts",
    find: /maskValue\(record, record\.value\)/,
    replace: "($&, record.value)",
    script: "masked-records"
  },
  "is-readier-than-a-group": {
    invariant: 15,
    file: "checks/failover/readiness/serviceFindings.ts",
    find: /partitions\.has\("ahead"\)/,
    replace: `false`,
    script: "group-reset-on-a-standby"
  },
  "forgets-a-reverted-config": {
    invariant: 15,
    file: "sync/configs/configSync.ts",
    find: /yield\* storeDestructive\(options, all\)/,
    replace: "",
    script: "copies-changed-by-clients"
  },
  "forgets-overwritten-keys": {
    invariant: 15,
    file: "commands/session/send/resumeCuts.ts",
    find: /planChangedKeys\(context, records, accepted\)/,
    replace: "planChangedKeys(context, records, [])",
    script: "copies-changed-by-clients"
  },
  "replays-the-dead-letters-of-a-pilot": {
    invariant: 6,
    file: "commands/session/deadLetters/planReplay.ts",
    find: /Math\.max\(logStart, flowStart\)([^]*)copied: exact/,
    replace: "logStart$1copied: EMPTY",
    script: "pilot-with-dead-letters"
  },
  "takes-retention-for-a-deletion": {
    invariant: 15,
    file: "integrity/differences/judge.ts",
    find: /listCovered\(observed\)/,
    replace: "listCovered({ ...observed, onSource: undefined })",
    script: "ordinary-days"
  },
  "takes-every-target-topic-for-its-own": {
    invariant: 19,
    file: "flow/state/ownership.ts",
    find: /if \(examined === null\) return isEarlierCopy\(target\) \? OWNED : null/,
    replace: "return OWNED",
    script: "namesake-of-a-live-topic"
  },
  "syncs-configs-by-name": {
    invariant: 19,
    file: "sync/configs/configSync.ts",
    find: /!replaced\.has\(topic\)/,
    replace: "true",
    script: "copy-replaced-by-a-live-topic"
  },
  "shortens-the-retention-of-an-only-copy": {
    invariant: 22,
    file: "topics/configBaseline.ts",
    find: /deletes && history\.isOnlyCopy/,
    replace: "false",
    script: "only-copy-of-a-recreated-topic"
  },
  "mirrors-any-source-cluster": {
    invariant: 22,
    file: "topics/sourceCluster.ts",
    find: /if \(!isRefused\) return null/,
    replace: "if (true) return null",
    script: "source-address-of-another-cluster"
  },
  "takes-an-unread-flow-for-none": {
    invariant: 23,
    file: "topics/otherFlows.ts",
    find: /found !== undefined \|\| unread === undefined/,
    replace: "true",
    script: "shared-copy-with-a-denied-control-topic"
  },
  "overlooks-aborted-records": {
    invariant: 20,
    file: "kafka/group/fetch/abortedRecords.ts",
    find: /scan\.batches\.push\(\{ first, last, records \}\)/,
    replace: "",
    script: "aborted-ahead-of-lagging-groups"
  },
  "overlooks-what-a-promotion-aborts": {
    invariant: 20,
    file: "commands/promote/readers.ts",
    find: /return scan\(promotion, before, listStarts\)/,
    replace: "return scan(promotion, before, Effect.succeed([]))",
    script: "aborted-by-a-forced-promotion"
  },
  "rejoins-without-a-target": {
    invariant: 17,
    file: "service/stepAside.ts",
    find: /this\.#lacks\("target"\)/,
    replace: "false",
    script: "process-cut-off-from-the-target"
  },
  "keeps-dropped-connections": {
    invariant: 14,
    file: "kafka/wire/client/brokerProbes.ts",
    find: /const dropped = listSilent\(\)/,
    replace: "const dropped = []",
    script: "connections-dropped"
  },
  "keeps-an-orphaned-share-session": {
    invariant: 14,
    file: "share/requests/brokerLoop.ts",
    find: /core\.orphanedSessions\.has\(link\.broker\)/,
    replace: "false",
    script: "connections-dropped"
  },
  "takes-over-only-once": {
    invariant: 14,
    file: "service/takeOver.ts",
    find: /isLeader && !failure\.isRetriable/,
    replace: "isLeader",
    script: "take-over-without-the-source"
  },
  "steps-aside-only-at-a-removal": {
    invariant: 14,
    file: "service/stepAside.ts",
    find: /this\.#stepAsideIfCutOff\(\)(?=\s+if)/,
    replace: "",
    script: "thawed-without-the-target"
  },
  "takes-a-purge-for-a-gap": {
    invariant: 24,
    file: "progress/lag/lag.ts",
    find: /suggestsGap\(evidence\)/,
    replace: "false",
    script: "purge-and-restart-without-the-ledger"
  },
  "owes-a-group-purged-records": {
    invariant: 24,
    file: "sync/groups/missedRecords.ts",
    find: /keepsAsMuch\(request\) \?/,
    replace: "false ?",
    script: "purge-before-a-round-trip"
  },
  "takes-compaction-for-a-deletion": {
    invariant: 24,
    file: "commands/verify/locate.ts",
    find: / && !mayBeCleaned/,
    replace: "",
    script: "copy-compacted-after-its-retention"
  },
  "excuses-every-deletion": {
    invariant: 26,
    file: "integrity/differences/judge.ts",
    find: /expired: below\(onSource\.end\)/,
    replace: "expired: ALL",
    script: "copies-deleted-after-a-purge"
  },
  "skips-a-moving-groups-topics": {
    invariant: 26,
    file: "checks/failover/snapshot.ts",
    find: /scope\.readTopics\?\.has\(source\) === true/,
    replace: "false",
    script: "stray-record-before-a-group-moves"
  },
  "shows-a-stall-beside-its-cause": {
    invariant: 18,
    file: "service/summary/symptoms.ts",
    find: /\.\.\.stallsTopic\s+\?/,
    replace: "...false ?",
    script: "one-cause-for-a-large-record"
  },
  "advises-in-a-circle": {
    invariant: 25,
    file: "service/summary/causes.ts",
    find: /code === advice\[0\]\?\.code &&/,
    replace: "",
    script: "way-out-of-a-denied-write"
  },
  "keeps-its-problems-to-itself": {
    invariant: 29,
    file: "service/summary/processReport.ts",
    find: /const own = isAside \?/,
    replace: "const own = true ?",
    script: "blocked-in-another-process"
  },
  "gives-a-login-no-time": {
    invariant: 14,
    file: "kafka/wire/client/brokerProbes.ts",
    find: /timeoutOption\(probe, REACH_TIMEOUT_MS \+ setupMs\)/,
    replace: "timeoutOption(probeOnNewConnection(client, node), REACH_TIMEOUT_MS)",
    script: "return-over-a-distant-link"
  },
  "passes-a-gap-beside-a-module": {
    invariant: 32,
    file: "progress/gaps/gapPolicy.ts",
    find: /gaps\.length === 0/,
    replace: "$& || this.#options.flow.transforms.length > 0",
    script: "loss-beside-a-module"
  },
  "passes-an-unnamed-topic": {
    invariant: 33,
    file: "topics/unmaskedTopics.ts",
    find: /isUnnamed\(flow, topic\)/,
    replace: "false",
    more: [{ file: "mirror/transforms/closedChain.ts", find: /isNamed \? null/, replace: "true ? null" }],
    script: "changes-of-a-masked-site"
  },
  "hashes-with-any-secret": {
    invariant: 34,
    file: "checks/guards/keyMaskSwitch.ts",
    find: /flow\.reverses !== undefined \|\|/,
    replace: "true ||",
    script: "changes-of-a-masked-site"
  },
  "watches-no-hashed-tombstone": {
    invariant: 34,
    file: "sync/configs/keyRelation.ts",
    find: /!mayDeriveKeys\(flow, topic\)/,
    replace: "true",
    script: "downtime-of-a-masked-site"
  },
  "blanks-a-timestamp-as-text": {
    invariant: 35,
    file: "mirror/transforms/fields/namedTypes.ts",
    find: /,\s+ZonedTimestamp: TIMESTAMP/,
    replace: "",
    script: "changes-of-a-masked-site"
  },
  "takes-connect-for-the-mirror": {
    invariant: 36,
    file: "sync/acls/writeBlocks.ts",
    find: /listWritingMirrors\(acls\)/,
    replace: "[...$&, ...acls.some((acl) => mirror.has(acl.principal)) ? [] : " +
      `acls.filter((acl) => acl.resourceName === "kafka-cluster").map((acl) => acl.principal)]`,
    script: "wide-acls-beside-a-super-user"
  },
  "takes-a-repair-for-a-move": {
    invariant: 36,
    file: "commands/session/offsets/openOffsets.ts",
    find: /return offsets\.map\(\(offset\) => toRow/,
    replace: `if (commit && only !== null && as === undefined) {
      const { planHandOver } = yield* Effect.promise(() => import("../../../flow/state/groups.ts"))
      const { controlLog } = opened.synced
      yield* controlLog.write(planHandOver(controlLog.cached(), only, { command: "a repair", isLocal: false }))
    }
    $&`,
    script: "repair-in-a-two-way-mirror"
  },
  "retires-without-a-check": {
    invariant: 36,
    file: "commands/operate/retire.ts",
    find: /unchecked\.map\(judge\(mayStop\)\)/,
    replace: "unchecked.map(judge(false))",
    script: "retire-without-a-grant"
  }
}
