/** The bytes that a flow stores about its principals, and the topics that it has closed. Never change the expected bytes. */
import { assert, it } from "vitest"
import {
  IdentityRecord,
  ListedNameRecord,
  LoginPrincipalsRecord,
  OwnershipRecord,
  ProtectionAclRecord
} from "../kit/controlRecords.ts"

it.each([
  [ProtectionAclRecord.make(["key"], "mirror"), `["protection-acl","key"]`, `"mirror"`],
  [ProtectionAclRecord.make(["key"], "reader"), `["protection-acl","key"]`, `"reader"`],
  [LoginPrincipalsRecord.make(["User:KEY"], ["User:sa-1"]), `["login-principals","User:KEY"]`, `["User:sa-1"]`],
  [
    IdentityRecord.make(["target", "User:KEY", ""], { answer: "confirmed", names: ["User:1001"] }),
    `["mirror-identity","target","User:KEY",""]`,
    `{"answer":"confirmed","names":["User:1001"]}`
  ],
  [ListedNameRecord.make(["User:sa-1"], "User:1001"), `["listed-name","User:sa-1"]`, `"User:1001"`],
  [
    OwnershipRecord.make(["orders"], { id: "id", use: "owned", wasUnused: true }),
    `["ownership","orders"]`,
    `{"id":"id","use":"owned","wasUnused":true}`
  ]
])("keeps the bytes of %j", (record, key, value) => assert.deepStrictEqual(record, [key, value]))
