/** The comment that points an editor to the JSON Schema of this installation. */
import { existsSync } from "node:fs"
import { dirname, relative, resolve } from "node:path"
import { fileURLToPath, pathToFileURL } from "node:url"

const INSTALLED_SCHEMA = fileURLToPath(new URL("../../../onceover.schema.json", import.meta.url))

/**
 * Returns the first line of the file at `out`, or "" if the installation has no schema, as in the container image.
 * A schema below the file's directory gets a relative path, which stays valid in other checkouts of that directory.
 */
export const referToSchema = (out: string, schema = INSTALLED_SCHEMA): string => {
  if (!existsSync(schema)) return ""
  const path = relative(dirname(resolve(out)), schema)
  // The language server reads the location only up to the first space, so an unusual path is written as a URL.
  const isPortable = !path.startsWith("../") && /^[\w./@+-]+$/.test(path)
  return `# yaml-language-server: $schema=${isPortable ? `./${path}` : pathToFileURL(schema).href}\n`
}
