/** Validates a configuration against the JSON Schema that the package ships. */
import { Ajv } from "ajv"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { parse } from "yaml"
import { projectRoot } from "./paths.ts"

export const SCHEMA_PATH = join(projectRoot, "onceover.schema.json")

const validate = new Ajv({ allowUnionTypes: true, strictTypes: true, inlineRefs: false, code: { optimize: false } })
  .compile(JSON.parse(readFileSync(SCHEMA_PATH, "utf8")) as object)

/** `file` is YAML text or a parsed file. */
export const listSchemaErrors = (file: unknown): ReadonlyArray<string> => {
  validate(typeof file === "string" ? parse(file, { merge: true }) : file)
  return (validate.errors ?? []).map(({ instancePath, message }) => `${instancePath} ${message}`)
}
