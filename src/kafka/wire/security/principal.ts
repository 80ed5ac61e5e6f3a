/**
 * Infers this client's principal from its settings. Brokers can map principals to other names (principal.builder.class,
 * ssl.principal.mapping.rules), so the result is a guess until its effect confirms it (sync/acls/proveIdentity.ts).
 */
import { usesMskIam } from "./oauthSettings.ts"
import { mechanismOf, parseSasl } from "./saslSettings.ts"
import { securityProtocol } from "./security.ts"
import { type ClientSettings, text } from "../settings.ts"

/** The cluster setting by which the file states the mirror's principal. */
export const STATED_PRINCIPAL = "acls.principal"

/** Returns "User:alice", or null if the name comes from a certificate, a token or a Kerberos ticket, or the settings are invalid. */
export const nameLogin = (settings: ClientSettings): string | null => {
  try {
    const protocol = securityProtocol(settings)
    if (protocol === "PLAINTEXT") return "User:ANONYMOUS"
    if (protocol === "SSL") return null
    const sasl = parseSasl(settings)
    if (sasl.mechanism === "OAUTHBEARER" || sasl.mechanism === "GSSAPI") return null
    return sasl.mechanism !== "PLAIN" && sasl.isDelegationToken === true ? null : `User:${sasl.username}`
  } catch {
    return null
  }
}

/** The principal that the settings state, or else the login's name. */
export const principalOf = (settings: ClientSettings): string | null =>
  text(settings, STATED_PRINCIPAL) ?? nameLogin(settings)

/** Whether the client logs in with MSK's IAM. Its policies then decide, and neither ACLs nor allow.everyone.if.no.acl.found apply. */
export const usesIam = (settings: ClientSettings): boolean => {
  try {
    return securityProtocol(settings).startsWith("SASL_") && usesMskIam(settings, mechanismOf(settings))
  } catch {
    return false
  }
}

export const UNNAMED_PRINCIPAL = "the principal"

/** Takes the place of the mirror's principal in a printed command, if only the brokers know it. */
export const UNKNOWN_PRINCIPAL = "User:PRINCIPAL"

/** The principal's name for a message, with a generic fallback. */
export const describePrincipal = (settings: ClientSettings): string => principalOf(settings) ?? UNNAMED_PRINCIPAL
