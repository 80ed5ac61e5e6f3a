/** The control records about copying schemas. */
import { Text, OnePart } from "../flow/control/fields.ts"
import { defineKind, withTopic } from "../flow/control/recordKind.ts"

/** [source topic]: why the leader could not copy its schemas with `preserve-ids`. No process writes the topic meanwhile. */
export const SchemaFailureRecord = defineKind("schema-failure", OnePart, Text, withTopic("source topic", 0))
