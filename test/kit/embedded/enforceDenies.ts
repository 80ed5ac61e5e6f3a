/** Makes an embedded cluster hide the topics, groups and log sizes that its ACLs DENY to User:ANONYMOUS, which is a mirror without a login. */
import { CLUSTER_RESOURCE, DESCRIBE, GROUP_RESOURCE, isDeny, TOPIC_RESOURCE } from "../../../src/sync/acls/acl.ts"
import { AclIndex } from "../../../src/sync/acls/authorizer.ts"
import { describeGroups } from "../../../src/kafka/wire/messages/describeGroups.ts"
import { describeLogDirs } from "../../../src/kafka/wire/messages/describeLogDirs.ts"
import { offsetFetch } from "../../../src/kafka/wire/messages/offsetFetch.ts"
import {
  CLUSTER_AUTHORIZATION_FAILED,
  GROUP_AUTHORIZATION_FAILED
} from "../../../src/kafka/wire/protocol/errorCodes.ts"
import type { EmbeddedAcls } from "./acls.ts"
import { enforceDeniedTopics } from "./denyTopics.ts"
import type { Embedded } from "./embedded.ts"
import { editResponses } from "./intercept.ts"

const MIRROR = { principal: "User:ANONYMOUS", host: "127.0.0.1", operation: DESCRIBE }

/** Only a DENY of DESCRIBE or ALL has an effect, and no ALLOW is needed. By default, it applies to every client. */
export const enforceDenies = (
  embedded: Embedded,
  acls: EmbeddedAcls,
  appliesTo: (clientId: string) => boolean = () => true
): void => {
  const listDenies = () => acls.list().filter(isDeny)
  const isDenied = (resourceType: number, resourceName: string): boolean =>
    new AclIndex(listDenies()).listApplying({ ...MIRROR, resourceType, resourceName }).length > 0
  enforceDeniedTopics(embedded, {
    has: (name) => isDenied(TOPIC_RESOURCE, name),
    get size() {
      return listDenies().length
    }
  }, appliesTo)
  const denyGroups = <Group extends { readonly groupId: string }>(
    clientId: string,
    groups: ReadonlyArray<Group> = []
  ) =>
    groups.map((group) =>
      appliesTo(clientId) && isDenied(GROUP_RESOURCE, group.groupId)
        ? { ...group, errorCode: GROUP_AUTHORIZATION_FAILED, topics: [], members: [] }
        : group
    )
  editResponses(
    embedded,
    describeLogDirs,
    (response, { connection }) =>
      appliesTo(connection.clientId) && isDenied(CLUSTER_RESOURCE, "kafka-cluster")
        ? { errorCode: CLUSTER_AUTHORIZATION_FAILED, results: [] }
        : response
  )
  for (const api of [offsetFetch, describeGroups] as const) {
    editResponses(embedded, api as typeof offsetFetch, (response, { connection }) => (
      { ...response, groups: denyGroups(connection.clientId, response.groups) }
    ))
  }
}
