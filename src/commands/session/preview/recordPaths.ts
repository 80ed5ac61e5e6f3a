/** Lists the paths that a mask could name in some records. */
import { decodeDocument } from "../../../mirror/transforms/fields/decode.ts"
import { findDocument } from "../../../mirror/transforms/fields/documents.ts"
import { RegistryUnavailable, type SourceSchemas } from "../../../mirror/transforms/fields/sourceSchemas.ts"
import { UnreadableDocument } from "../../../mirror/transforms/fields/unreadable.ts"
import type { MirrorRecord } from "../../../mirror/transforms/transform.ts"
import { waitForSchemas } from "../../../mirror/transforms/withFields.ts"
import { isObject, parseJson } from "../../../util/json.ts"

/** Nobody lists deeper paths by hand. */
const MAX_DEPTH = 20

const addPaths = (paths: Set<string>, value: unknown, path: string, depth: number): void => {
  if (depth > MAX_DEPTH) return
  if (Array.isArray(value) && value.length > 0) {
    for (const element of value) addPaths(paths, element, path, depth + 1)
  } else if (isObject(value)) {
    for (const [name, member] of Object.entries(value)) {
      addPaths(paths, member, path === "" ? name : `${path}.${name}`, depth + 1)
    }
  } else if (path !== "") paths.add(path)
}

/** In the order in which they first occur. A value that no mask could read has none. */
export const listRecordPaths = async (
  records: ReadonlyArray<MirrorRecord>,
  schemas: SourceSchemas | null
): Promise<ReadonlyArray<string>> => {
  const paths = new Set<string>()
  const addRecord = waitForSchemas((record) => {
    try {
      if (record.value === null) return
      const document = findDocument(record, "value", record.value, schemas)
      const value = parseJson(decodeDocument(document))
      const isEnvelope = document.start === 0 && document.header < 0 && document.type !== null && isObject(value)
      if (isEnvelope) paths.add("schema.*")
      addPaths(paths, isEnvelope ? { payload: value["payload"] } : value, "", 0)
    } catch (error) {
      if (!(error instanceof UnreadableDocument || error instanceof RegistryUnavailable)) throw error
    }
  })
  for (const record of records) await addRecord(record)
  return [...paths]
}
