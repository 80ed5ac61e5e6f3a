/** PEM with the whitespace that properties files, YAML and environment variables leave in it. Java ignores all of it. */
import { assert, it } from "@effect/vitest"
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll } from "vitest"
import { readProperties } from "../../../../../src/config/properties.ts"
import { loadIdentity, loadTrustedCas } from "../../../../../src/kafka/wire/security/tlsSettings.ts"
import { makeAuthority } from "../../../../kit/certificates.ts"

const folder = mkdtempSync(join(tmpdir(), "onceover-pem-"))
afterAll(() => rmSync(folder, { recursive: true }))
const authority = makeAuthority(folder, "authority")
const client = authority.issue({ name: "client" })
const key = readFileSync(client.keyFile, "utf8")
const chain = readFileSync(client.certificateFile, "utf8") + readFileSync(authority.caFile, "utf8")

const continueLines = (ending: string) => (pem: string): string =>
  readProperties(`pem=${pem.trim().replaceAll("\n", ending)}\n`).entries.get("pem") ?? ""

const listLines = (pem = ""): ReadonlyArray<string> => pem.split("\n").filter((line) => line.trim() !== "")

it.each([
  ["with continuation lines", continueLines(" \\\n  ")],
  ["with continuation lines and no spaces", continueLines("\\\n")],
  ["indented", (pem: string) => pem.replaceAll("\n", "\r\n    ")]
])("loads certificates and keys %s, inline and from a file", (_, rewrite) => {
  const trusted = loadTrustedCas({ "ssl.truststore.certificates": rewrite(chain) })
  assert.deepStrictEqual(listLines(trusted?.text), listLines(chain))
  writeFileSync(join(folder, "store.pem"), rewrite(key + chain))
  for (
    const settings of [
      { "ssl.keystore.certificate.chain": rewrite(chain), "ssl.keystore.key": rewrite(key) },
      { "ssl.keystore.location": join(folder, "store.pem") }
    ]
  ) {
    const identity = loadIdentity(settings)
    assert.includeMembers(
      [...listLines(identity !== null && "key" in identity ? identity.key : "")],
      [...listLines(key)]
    )
  }
})
