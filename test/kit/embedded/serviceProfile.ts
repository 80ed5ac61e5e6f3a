/**
 * Makes an embedded cluster restrict its clients as a hosted service does. A profile is test data: onceover never learns which
 * service it talks to, and reacts only to the responses.
 */
import { createAcls } from "../../../src/kafka/wire/messages/createAcls.ts"
import { createPartitions } from "../../../src/kafka/wire/messages/createPartitions.ts"
import { createTopics } from "../../../src/kafka/wire/messages/createTopics.ts"
import { deleteAcls } from "../../../src/kafka/wire/messages/deleteAcls.ts"
import { describeConfigs } from "../../../src/kafka/wire/messages/describeConfigs.ts"
import { incrementalAlterConfigs } from "../../../src/kafka/wire/messages/incrementalAlterConfigs.ts"
import type { EmbeddedAcls } from "./acls.ts"
import type { Embedded } from "./embedded.ts"
import { enforceAcls } from "./enforceAcls.ts"
import { makeApiVersionsHandler } from "./handlers/apiVersions.ts"
import { editResponses, intercept, limitVersion, mapResult } from "./intercept.ts"
import { code } from "./model/codes.ts"
import { resourceType } from "./model/settings.ts"
import { removeConsumerProtocol, removeShareGroups } from "./oldKafka.ts"

/** The values of one topic config that a service takes. */
export interface ValueLimit {
  readonly min?: number
  /** -1, which means no limit, is above any maximum. */
  readonly max?: number
  readonly among?: ReadonlyArray<string>
  /** The service accepts any other value, and stores this one instead. Without it, the service rejects the request. */
  readonly stored?: string
}

export interface ServiceProfile {
  /** Where the facts are from: the addresses of the service's documents or source files. */
  readonly sources?: ReadonlyArray<string>
  /** What the profile takes for granted, although no source shows it. */
  readonly assumptions?: ReadonlyArray<string>
  /** Default: 1. */
  readonly brokers?: number
  /** The ids of the brokers that run, but take no new replica. */
  readonly cordonedBrokers?: ReadonlyArray<number>
  /** The ids of the brokers that are gone, but still registered. */
  readonly removedBrokers?: ReadonlyArray<number>
  /** A topic config's default has the topic config's name here. */
  readonly brokerConfigs?: Readonly<Record<string, string>>
  readonly apis?: {
    /** By name, such as CreateTopics. */
    readonly missing?: ReadonlyArray<string>
    readonly maxVersions?: Readonly<Record<string, number>>
    readonly lacksShareGroups?: boolean
    /** That of KIP-848. */
    readonly lacksConsumerProtocol?: boolean
    /** Default: 2. */
    readonly transactionVersion?: 0 | 1
  }
  readonly topics?: {
    /** The names that a client may give a new topic. */
    readonly names?: RegExp
    /** The replication factors that a client may ask for, apart from -1. */
    readonly replicationFactors?: ReadonlyArray<number>
    readonly canGrow?: boolean
    /** The configs that a client may set. Default: all. */
    readonly configs?: ReadonlyArray<string>
    /** The service drops any other config from a request, and does not reject it. */
    readonly ignoresOtherConfigs?: boolean
    /** The configs that a client may set only on a new topic. */
    readonly fixedConfigs?: ReadonlyArray<string>
    /** The configs that no response lists. */
    readonly unreportedConfigs?: ReadonlyArray<string>
    readonly limits?: Readonly<Record<string, ValueLimit>>
    /** A validation shows the value that was asked for, and not the one that the service would store. */
    readonly hidesStoredValues?: boolean
    /** A validation shows the cluster's defaults, whatever was asked for. */
    readonly validatesWithDefaults?: boolean
    /** For every rejection. Default: POLICY_VIOLATION. */
    readonly errorCode?: number
  }
  /** The mirror's client settings for its login. With a login, the cluster enforces its ACLs. */
  readonly login?: Readonly<Record<string, string>>
  /** The user that the ACLs must name for that login. Default: ANONYMOUS. */
  readonly principal?: string
  /** Without this, the service has no authorizer. */
  readonly acls?: {
    /** allow.everyone.if.no.acl.found */
    readonly isOpenByDefault?: boolean
    /** The error code of DescribeAcls, for a service that manages access in another way. */
    readonly listingError?: number
    /** The authorizer returns no result for a creation or a deletion, and makes neither. */
    readonly isReadOnly?: boolean
    /** The service's own policies allow the mirror's login everything, whatever the ACLs are. */
    readonly exemptsLogin?: boolean
    /** By principal, the other name that a listing has for it. */
    readonly listedNames?: ReadonlyMap<string, string>
  }
}

type TopicRules = NonNullable<ServiceProfile["topics"]>

interface Config {
  readonly name: string
  readonly value: string | null
}

const isWithin = ({ among, max = Infinity, min = -Infinity }: ValueLimit, value: string): boolean => {
  if (among !== undefined) return among.includes(value)
  const amount = value === "-1" ? Infinity : Number(value)
  return amount >= min && amount <= max
}

const findBrokenLimit = ({ limits }: TopicRules, { name, value }: Config): ValueLimit | undefined => {
  const limit = limits?.[name]
  return limit === undefined || value === null || isWithin(limit, value) ? undefined : limit
}

const maySet = (rules: TopicRules, { name }: Config): boolean => rules.configs?.includes(name) !== false

/** The messages name no config, because a client cannot rely on that. */
const whyConfigsRejected = (rules: TopicRules, configs: ReadonlyArray<Config>): string | null => {
  if (rules.ignoresOtherConfigs !== true && !configs.every((one) => maySet(rules, one))) {
    return "A config is not allowed."
  }
  const broken = configs.flatMap((config) => findBrokenLimit(rules, config) ?? [])
  return broken.some(({ stored }) => stored === undefined) ? "A config has a value that is not allowed." : null
}

const whyChangeRejected = (rules: TopicRules, configs: ReadonlyArray<Config>): string | null =>
  configs.some(({ name }) => rules.fixedConfigs?.includes(name))
    ? "A config cannot be changed."
    : whyConfigsRejected(rules, configs)

/** The configs that the service stores for those that it accepts. */
export const toStoredConfigs = <C extends Config>({ topics = {} }: ServiceProfile, configs: ReadonlyArray<C>) =>
  configs.filter((config) => maySet(topics, config))
    .map((config): C => ({ ...config, value: findBrokenLimit(topics, config)?.stored ?? config.value }))

export interface NewTopic {
  readonly name: string
  readonly replicationFactor: number
  readonly configs: ReadonlyArray<Config>
}

/** Null if the service lets a client create the topic. */
export const whyTopicRejected = ({ topics = {} }: ServiceProfile, topic: NewTopic): string | null => {
  if (topics.names?.test(topic.name) === false) return "The name is not allowed."
  if (topic.replicationFactor !== -1 && topics.replicationFactors?.includes(topic.replicationFactor) === false) {
    return "The replication factor is not allowed."
  }
  return whyConfigsRejected(topics, topic.configs)
}

const restrictTopics = (embedded: Embedded, profile: ServiceProfile, rules: TopicRules): void => {
  const errorCode = rules.errorCode ?? code.POLICY_VIOLATION
  intercept(embedded, createTopics, (call, handle) => {
    const { request, state } = call
    const rejected = request.topics.flatMap((topic) => {
      const errorMessage = state.topics.has(topic.name) ? null : whyTopicRejected(profile, topic)
      return errorMessage === null ? [] : [{ name: topic.name, errorCode, errorMessage }]
    })
    const listShown = ({ configs }: typeof request.topics[number]) => {
      if (request.validateOnly && rules.validatesWithDefaults === true) return []
      return request.validateOnly && rules.hidesStoredValues === true ? configs : toStoredConfigs(profile, configs)
    }
    const names = new Set(rejected.map(({ name }) => name))
    const topics = request.topics.filter(({ name }) => !names.has(name))
      .map((topic) => ({ ...topic, configs: listShown(topic) }))
    const result = handle({ ...call, request: { ...request, topics } })
    return mapResult(result, (response) => ({ ...response, topics: [...response.topics, ...rejected] }))
  })
  intercept(embedded, incrementalAlterConfigs, (call, handle) => {
    const { request } = call
    const responses = request.resources.flatMap((resource) => {
      const isTopic = resource.resourceType === resourceType.topic
      const errorMessage = isTopic ? whyChangeRejected(rules, resource.configs) : null
      if (errorMessage !== null) return [{ ...resource, errorCode, errorMessage }]
      const resources = [isTopic ? { ...resource, configs: toStoredConfigs(profile, resource.configs) } : resource]
      const result = handle({ ...call, request: { ...request, resources } })
      return "responses" in result ? result.responses : []
    })
    return { responses }
  })
  if (rules.canGrow !== false) return
  intercept(embedded, createPartitions, ({ request }) => ({
    results: request.topics.map(({ name }) => ({ name, errorCode, errorMessage: "Partitions cannot be added." }))
  }))
}

const hideConfigs = (embedded: Embedded, names: ReadonlyArray<string>): void => {
  const hide = <R extends { readonly configs?: ReadonlyArray<{ readonly name: string }> | null }>(result: R): R => ({
    ...result,
    configs: result.configs?.filter(({ name }) => !names.includes(name))
  })
  editResponses(embedded, createTopics, (response) => ({ ...response, topics: response.topics.map(hide) }))
  editResponses(embedded, describeConfigs, (response) => ({ ...response, results: response.results.map(hide) }))
}

const restrictAcls = (embedded: Embedded, profile: ServiceProfile, acls: EmbeddedAcls): void => {
  const { exemptsLogin = false, isReadOnly = false, ...settings } = profile.acls ?? {}
  Object.assign(acls, settings)
  if (isReadOnly) {
    // The broker fails when it looks for the result of a creation, and passes the missing results of a deletion on.
    const failure = { errorCode: code.UNKNOWN_SERVER_ERROR, errorMessage: null }
    intercept(embedded, createAcls, ({ request }) => ({ results: request.creations.map(() => failure) }))
    intercept(embedded, deleteAcls, () => ({ filterResults: [] }))
  }
  if (profile.login === undefined) return
  const user = profile.login["sasl.username"] ?? "IAM"
  enforceAcls(embedded, acls, {
    principals: { [user]: profile.principal ?? user },
    ...exemptsLogin && { decide: () => true }
  })
}

const restrictApis = (embedded: Embedded, apis: NonNullable<ServiceProfile["apis"]>): void => {
  const { engine } = embedded.driver
  if (apis.lacksShareGroups === true) removeShareGroups(embedded)
  if (apis.lacksConsumerProtocol === true) removeConsumerProtocol(embedded)
  const transactions = embedded.state.features.get("transaction.version")
  if (transactions !== undefined) transactions.level = apis.transactionVersion ?? transactions.level
  for (const { api } of [...engine.handlers]) {
    const max = apis.maxVersions?.[api.name]
    if (apis.missing?.includes(api.name) === true) engine.removeHandler(api.key)
    else if (max !== undefined) limitVersion(embedded, api, max)
  }
  engine.setHandler(makeApiVersionsHandler(() => [...engine.handlers]))
}

/**
 * Applies all of these profiles to a cluster that has enough brokers for each. Call it before a client connects. `acls` is needed
 * for a profile that has them.
 */
export const applyProfiles = (
  embedded: Embedded,
  profiles: ReadonlyArray<ServiceProfile>,
  acls?: EmbeddedAcls
): void => {
  for (const profile of profiles) {
    embedded.configure("broker", "", profile.brokerConfigs ?? {})
    for (const id of profile.cordonedBrokers ?? []) embedded.state.brokers.get(id)!.isCordoned = true
    for (const id of profile.removedBrokers ?? []) embedded.stopBroker(id)
    if (profile.topics !== undefined) restrictTopics(embedded, profile, profile.topics)
    if (profile.topics?.unreportedConfigs !== undefined) hideConfigs(embedded, profile.topics.unreportedConfigs)
    if (profile.acls !== undefined) restrictAcls(embedded, profile, acls!)
  }
  // Last, because an API that is gone cannot be restricted.
  for (const { apis } of profiles) if (apis !== undefined) restrictApis(embedded, apis)
}
