/** Scenes in which `check` and `run` once disagreed. */
import { DEAD_LETTERS, type Scene } from "./scene.ts"

const SITE: Scene["site"] = { file: "minimal", access: "none", applications: [] }
const PLAIN: Scene = { seed: 1, site: SITE, settings: {}, target: [], topics: [{ name: "orders", partitions: 2 }] }
const WITH_ACLS: Scene = { ...PLAIN, site: { ...SITE, applications: ["restricted"] }, source: "closed-acls" }

const MASK = {
  transforms: "mask",
  "transforms.mask.type": "MaskJson",
  "transforms.mask.fields": "card",
  "errors.deadletterqueue.topic.name": DEAD_LETTERS
}

export const CASES: Readonly<Record<string, Scene>> = {
  "smaller-copy": {
    ...PLAIN,
    settings: { "failover.enabled": false },
    topics: [{ name: "orders", partitions: 5, onTarget: { partitions: 2, isInUse: false } }]
  },
  "smaller-topic-in-use": {
    ...PLAIN,
    settings: { "on.target.in.use": "continue" },
    topics: [{ name: "orders", partitions: 3, onTarget: { partitions: 1, isInUse: true } }]
  },
  "capped-retention": { ...PLAIN, target: ["capped-retention"] },
  "capped-retention-after-init": { ...PLAIN, site: { ...SITE, file: "migration" }, target: ["capped-retention"] },
  "shortened-retention": { ...PLAIN, target: ["shortened-retention"] },
  "rejected-names": { ...PLAIN, target: ["no-leading-underscore"] },
  "rejected-names-after-init": { ...PLAIN, site: { ...SITE, file: "recovery" }, target: ["no-leading-underscore"] },
  "cordoned-broker": { ...PLAIN, target: ["cordoned-broker"] },
  "removed-brokers": { ...PLAIN, target: ["removed-brokers"] },
  "old-dead-letter": { ...PLAIN, settings: MASK, target: ["kafka-3.9"] },
  "blocks-without-control-topic": {
    ...WITH_ACLS,
    site: { ...WITH_ACLS.site, file: "migration" },
    target: ["closed-acls", "no-leading-underscore"]
  },
  "open-target": { ...WITH_ACLS, target: ["open-acls"] },
  "equal-offsets-without-control-topic": {
    ...PLAIN,
    settings: { offsets: "equal", "group.protocol": "consumer" },
    target: ["no-compaction"]
  },
  "masked-mirrormaker-without-control-topic": {
    ...PLAIN,
    site: { ...SITE, file: "mirrormaker", transform: "mask" },
    settings: { "group.protocol": "consumer", "replication.policy": "identity", "on.target.in.use": "continue" },
    target: ["no-leading-underscore"]
  },
  "unordered-heartbeats": {
    ...PLAIN,
    site: { ...SITE, file: "mirrormaker" },
    settings: { "delivery.guarantee": "at-least-once" }
  },
  heartbeats: {
    ...PLAIN,
    site: { ...SITE, file: "mirrormaker", applications: ["assigns"] },
    settings: { "group.protocol": "consumer" }
  }
}
