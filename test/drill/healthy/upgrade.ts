/** Reduces what a stopped flow has stored to what an earlier release stores. Extend it with each new stored format. */
import type { Rec } from "../../../src/kafka/wire/batch/records.ts"
import { listInternalLogs } from "./monitor.ts"
import type { HealthySite } from "./site.ts"
import type { HealthyStepOf } from "./steps.ts"
import { rewriteLog } from "./storage.ts"

type Release = HealthyStepOf<"upgrade">["from"]

interface StoredFormats {
  /** The fields of a control record of the kind `source-epoch`, at any depth. */
  readonly epochFields: ReadonlyArray<string>
  readonly laterKinds: ReadonlyArray<string>
}

const KINDS_AFTER_0_9 = ["retention", "raised-retention", "key-fingerprints"]
const KINDS_AFTER_0_8 = ["expired-ends", "cohort", ...KINDS_AFTER_0_9]
const FINGERPRINT_HEADER = "b"

const FORMATS: Readonly<Record<Release, StoredFormats>> = {
  "0.7.0": {
    epochFields: ["turn", "log"],
    laterKinds: ["checking", "checked-offsets", "processed", "only-copy", "source-cluster", ...KINDS_AFTER_0_8]
  },
  "0.8.0": {
    epochFields: ["turn", "log", "lastBatch", "lastOffset", "maxTimestamp", "crc"],
    laterKinds: KINDS_AFTER_0_8
  }
}

const toEarlierControlRecord = ({ epochFields, laterKinds }: StoredFormats, record: Rec): Rec => {
  const [kind] = JSON.parse(String(record.key)) as readonly [string]
  if (laterKinds.includes(kind)) return { ...record, value: null }
  if (kind !== "source-epoch" || record.value === null) return record
  return { ...record, value: Buffer.from(JSON.stringify(JSON.parse(String(record.value)), [...epochFields])) }
}

export const storeAsRelease = (site: HealthySite, release: Release): void => {
  for (const log of listInternalLogs(site, "control")) {
    rewriteLog(log, (record) => toEarlierControlRecord(FORMATS[release], record))
  }
  for (const log of listInternalLogs(site, "offsets")) {
    rewriteLog(
      log,
      (record) => ({ ...record, headers: record.headers.filter(({ key }) => String(key) !== FINGERPRINT_HEADER) })
    )
  }
}
