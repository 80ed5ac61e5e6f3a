/**
 * Requests a broker's API versions and finalized features. This happens on every new connection, because the broker may
 * have been upgraded.
 *
 * A broker that does not support this client's ApiVersions version returns UNSUPPORTED_VERSION in a version 0 response
 * (KIP-511). The request is then repeated with the version that the broker lists, or with version 0.
 *
 * Given the ids that the client expects, a broker from Kafka 4.4 rejects the request if it has others (KIP-1242).
 */
import { Effect } from "effect"
import { catchProtocolError, type ConnectionPort } from "./connection.ts"
import { REBOOTSTRAP_REQUIRED, UNSUPPORTED_VERSION } from "../protocol/errorCodes.ts"
import { ConnectionError, UnsupportedError, type WireError, brokerError } from "../errors.ts"
import { apiVersions } from "../messages/apiVersions.ts"
import { metadata } from "../messages/metadata.ts"
import type { ApiHead, VersionRange } from "../protocol/schema.ts"
import { VERSION } from "../../../version.ts"

export interface Features {
  /** -1 if the broker does not know the finalized features yet. */
  readonly epoch: number
  /** Name -> finalized maximum version level. */
  readonly levels: ReadonlyMap<string, number>
}

export interface BrokerVersions {
  readonly apis: ReadonlyMap<number, VersionRange>
  readonly features: Features
  /** The broker has checked the expected ids. */
  readonly isIdentified?: boolean
}

export interface BrokerIdentity {
  readonly clusterId: string
  readonly nodeId: number
}

/** Version 4 adds nothing that this client reads, and some hosted services close the connection on a version that they do not know. */
const FEATURES_VERSION = 3
const IDENTITY_VERSION = 5
const BROKER_REGISTRATION = 62

export const canConfirmIdentity = ({ apis }: BrokerVersions): boolean =>
  (apis.get(apiVersions.key)?.max ?? 0) >= IDENTITY_VERSION

/** Identifies this client in the brokers' metrics (ApiVersions version 3 and later). */
export const SOFTWARE = { clientSoftwareName: "onceover", clientSoftwareVersion: VERSION }

const send = Effect.fnUntraced(
  function*(link: ConnectionPort, version: number, timeoutMs: number, expected?: BrokerIdentity) {
    const { flexibleFrom, key, name, request, response } = apiVersions
    const body = yield* catchProtocolError(() =>
      request.encode(version, version >= 3 ? { ...SOFTWARE, ...expected } : {})
    )
    const bytes = yield* link.sendRaw({ key, name, version, flexible: version >= flexibleFrom, body, timeoutMs })
    const isRejected = bytes.length >= 2 && bytes.readInt16BE(0) === UNSUPPORTED_VERSION
    return yield* catchProtocolError(() => response.decode(isRejected ? 0 : version, bytes))
  },
  (sending, link) => Effect.tapError(sending, (error) => Effect.sync(() => link.fail(error)))
)

/** Succeeds if the broker responds. Version 0 has the smallest response. */
export const ping = (link: ConnectionPort, timeoutMs: number): Effect.Effect<unknown, WireError> =>
  send(link, 0, timeoutMs)

/** Sends ApiVersions, falling back to an older version if necessary. */
export const requestApiVersions = (
  link: ConnectionPort,
  timeoutMs: number,
  expected?: BrokerIdentity
): Effect.Effect<BrokerVersions, WireError> =>
  Effect.gen(function*() {
    const newest = expected === undefined ? FEATURES_VERSION : IDENTITY_VERSION
    let response = yield* send(link, newest, timeoutMs, expected)
    const isIdentified = expected !== undefined && response.errorCode === 0
    if (response.errorCode === UNSUPPORTED_VERSION) {
      const own = response.apiKeys.find((offer) => offer.apiKey === apiVersions.key)
      response = yield* send(link, own === undefined ? 0 : Math.max(0, Math.min(newest - 1, own.maxVersion)), timeoutMs)
    }
    if (response.errorCode === REBOOTSTRAP_REQUIRED && expected !== undefined) {
      const what =
        `the address leads to a broker other than broker ${expected.nodeId} of cluster ${expected.clusterId}; ` +
        "check its DNS record, its load balancer and the brokers' advertised.listeners"
      return yield* new ConnectionError({ address: link.address, kind: "refused", outcome: "unsent", what })
    }
    if (response.errorCode !== 0) return yield* brokerError(apiVersions.name, response.errorCode, link.address)
    return {
      isIdentified,
      apis: new Map(response.apiKeys.map((offer) => [offer.apiKey, { min: offer.minVersion, max: offer.maxVersion }])),
      features: {
        epoch: response.finalizedFeaturesEpoch,
        levels: new Map(response.finalizedFeatures.map((feature) => [feature.name, feature.maxVersionLevel]))
      }
    }
  })

/** A KRaft controller's listener serves BrokerRegistration, and no Metadata. */
const isController = ({ apis }: BrokerVersions): boolean => apis.has(BROKER_REGISTRATION) && !apis.has(metadata.key)

/** The highest version that both sides and the caller allow. */
export const negotiateVersion = (
  address: string,
  offers: BrokerVersions,
  api: ApiHead,
  limits: { readonly minVersion?: number; readonly maxVersion?: number } = {}
): Effect.Effect<number, UnsupportedError> => {
  const offer = offers.apis.get(api.key)
  const unsupported = (what: string) =>
    Effect.fail(new UnsupportedError({ api: api.name, what: `the broker ${address} ${what}` }))
  if (offer === undefined && isController(offers)) {
    const what = `${address} is the listener of a KRaft controller, which serves no clients; ` +
      "use the address of a broker's listener, whose port is usually 9092"
    return Effect.fail(new UnsupportedError({ api: api.name, what }))
  }
  if (offer === undefined) return unsupported(`does not support ${api.name} (API ${api.key})`)
  const min = Math.max(api.versions.min, limits.minVersion ?? 0)
  const max = Math.min(api.versions.max, limits.maxVersion ?? Infinity)
  const version = Math.min(max, offer.max)
  if (version >= Math.max(min, offer.min)) return Effect.succeed(version)
  return unsupported(
    `supports ${api.name} versions ${offer.min} to ${offer.max}, but this client needs ${min} to ${max}`
  )
}
