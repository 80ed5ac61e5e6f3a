/** Turns a Protobuf schema into the messages that protobufReader.ts walks. The package protobufjs parses it, and is loaded on first use. */
import type * as Protobuf from "protobufjs"
import type * as Descriptors from "protobufjs/ext/descriptor.js"
import { isObject } from "../../../util/json.ts"
import { lazyRequire } from "../../../util/lazyRequire.ts"
import { findNamedType, type NamedType } from "./namedTypes.ts"
import { BUILT_IN_FILES } from "./protobufBuiltIns.ts"
import { applyNamedType, makeEnum, type Scalar, SCALARS, STRING } from "./protobufScalars.ts"
import type { SchemaText } from "./schemaText.ts"
import { UnusableSchema } from "./unreadable.ts"

/** Every field has the same members, so that V8 compiles the reader for one shape. */
export interface ProtobufField {
  /** Its position in the message's `names`. */
  readonly index: number
  /** Null in a wrapper, which a path takes as its value. */
  readonly nameInPath: string | null
  readonly typeName: string
  /** Both are null if the schema does not define the type, which a registry may have built in. */
  readonly scalar: Scalar | null
  readonly message: ProtobufMessage | null
  /**
   * - implicit: a reader cannot tell an absent value from the default.
   * - map: `message` is its entry, with the key as field 1 and the value as field 2.
   */
  readonly label: "implicit" | "optional" | "required" | "repeated" | "map"
}

export interface ProtobufMessage {
  readonly names: Array<string>
  readonly fields: Array<ProtobufField>
  readonly byNumber: Array<ProtobufField | undefined>
  /** The messages that it declares, in the order that the indexes after a schema id count. */
  readonly nested: Array<ProtobufMessage>
  /**
   * A wrapper such as StringValue, and a value such as Timestamp, count as plain values, as they do in the other formats. Hashing
   * the fields of the latter would give an invalid value.
   */
  readonly role: "message" | "wrapper" | "value"
}

const PURPOSE = "Reading Protobuf records"
const loadProtobuf = lazyRequire<typeof Protobuf>("protobufjs", PURPOSE)
const loadDescriptors = lazyRequire<typeof Descriptors>("protobufjs/ext/descriptor.js", PURPOSE)

const findRole = (fullName: string, named: NamedType | null): ProtobufMessage["role"] => {
  if (/^\.google\.protobuf\.(Double|Float|U?Int(32|64)|Bool|String|Bytes)Value$/.test(fullName)) return "wrapper"
  return named?.isPlain === true ? "value" : "message"
}

/** The option in which Confluent's converter declares the parameters of a field's type, such as a decimal's scale. */
const FIELD_META = "(confluent.field_meta)"

/** The parts of a descriptor that lead to that option. protobufjs skips it, because it is an extension. */
const META_DESCRIPTOR = `syntax = "proto3";
  message File { repeated Message messages = 4; }
  message Message { string name = 1; repeated Field fields = 2; repeated Message messages = 3; }
  message Field { string name = 1; Options options = 8; }
  message Options { Meta meta = 1088; }
  message Meta { repeated Parameter params = 2; }
  message Parameter { string key = 1; string value = 2; }`

interface MetaMessage {
  readonly name: string
  readonly fields: ReadonlyArray<{ readonly name: string; readonly options: { readonly meta: object | null } | null }>
  readonly messages: ReadonlyArray<MetaMessage>
}

const copyMeta = (messages: ReadonlyArray<MetaMessage>, parent: Protobuf.NamespaceBase): void => {
  for (const message of messages) {
    const type = parent.get(message.name)
    if (!(type instanceof loadProtobuf().Type)) continue
    for (const { name, options } of message.fields) {
      const field = type.fields[name]
      if (field !== undefined && options?.meta) field.parsedOptions = [{ [FIELD_META]: options.meta }]
    }
    copyMeta(message.messages, type)
  }
}

const readParameters = (field: Protobuf.Field): Readonly<Record<string, unknown>> => {
  const metas = (field.parsedOptions ?? []).map((option): unknown => option[FIELD_META]).filter(isObject)
  const parameters = metas.flatMap((meta) => meta["params"]).filter(isObject)
  return Object.fromEntries(parameters.map(({ key, value }) => [String(key), value]))
}

/** `Root.fromDescriptor` would fail on the types of imported files. */
const parseDescriptor = (bytes: Buffer): Protobuf.Root => {
  const { Enum, Root, Type } = loadProtobuf()
  const file = loadDescriptors().FileDescriptorProto.decode(bytes) as Descriptors.IFileDescriptorProto
  if (file.syntax === "editions") throw new Error("it has an edition, and the registry does not return it as text")
  const root = new Root()
  const parent = file.package ? root.define(file.package) : root
  const context = { edition: file.syntax === "proto3" ? "proto3" : "proto2", keepCase: true }
  for (const message of file.messageType ?? []) parent.add(Type.fromDescriptor(message, context))
  for (const enumeration of file.enumType ?? []) parent.add(Enum.fromDescriptor(enumeration, context))
  const withMeta: unknown = loadProtobuf().parse(META_DESCRIPTOR).root.lookupType("File").decode(bytes)
  copyMeta((withMeta as Pick<MetaMessage, "messages">).messages, parent)
  return root
}

/** Some registries return a schema as their clients have registered it: as a FileDescriptorProto in base64. */
const parseFile = (text: string): Protobuf.Root =>
  /^[A-Za-z0-9+/]+=*$/.test(text)
    ? parseDescriptor(Buffer.from(text, "base64"))
    : loadProtobuf().parse(text, { keepCase: true }).root

type Definition = Protobuf.Type | Protobuf.Enum

/** The messages and enums of a package and its subpackages, or of a message. */
const listDefinitions = (parent: Protobuf.NamespaceBase): ReadonlyArray<Definition> => {
  const { Enum, Namespace, Type } = loadProtobuf()
  return parent.nestedArray.flatMap((one) => {
    if (one instanceof Type || one instanceof Enum) return [one]
    return one instanceof Namespace ? listDefinitions(one) : []
  })
}

const isMessage = (definition: Definition): definition is Protobuf.Type => definition instanceof loadProtobuf().Type

const makeMessage = (role: ProtobufMessage["role"]): ProtobufMessage => ({
  names: [],
  fields: [],
  byNumber: [],
  nested: [],
  role
})

type FieldType = Pick<ProtobufField, "message" | "scalar" | "typeName">

const addField = (
  to: ProtobufMessage,
  name: string,
  number: number,
  type: FieldType,
  label: ProtobufField["label"]
) => {
  const { message, scalar, typeName } = type
  const nameInPath = to.role === "wrapper" ? null : name
  const field = { index: to.fields.length, nameInPath, typeName, scalar, message, label }
  to.names.push(name)
  to.fields.push(field)
  to.byNumber[number] = field
}

interface LinkedMessage {
  readonly type: Protobuf.Type
  readonly named: NamedType | null
  readonly message: ProtobufMessage
}

/** Resolves names by Protobuf's scoping rules. protobufjs would fail on a type that is not defined, and guesses in other packages. */
class Linker {
  readonly #definitions = new Map<string, Definition>()
  /** By type, or by name and parameters for a named type, whose blank may depend on those. */
  readonly #messages = new Map<Protobuf.Type | string, LinkedMessage>()

  /** A later file replaces the definitions of an earlier one. */
  add(parent: Protobuf.NamespaceBase): void {
    for (const definition of listDefinitions(parent)) {
      this.#definitions.set(definition.fullName, definition)
      if (isMessage(definition)) this.add(definition)
    }
  }

  /** Returns the file's own messages. */
  link(file: Protobuf.Root): ReadonlyArray<ProtobufMessage> {
    const messages = this.#listMessages(file)
    // The iterator also visits the messages that are added meanwhile.
    for (const { message, named, type } of this.#messages.values()) {
      message.nested.push(...this.#listMessages(type))
      for (const field of type.fieldsArray) this.#linkField(message, type, field, named?.members?.get(field.name))
    }
    return messages
  }

  #listMessages(parent: Protobuf.NamespaceBase): ReadonlyArray<ProtobufMessage> {
    return listDefinitions(parent).filter(isMessage).map((type) => this.#getMessage(type))
  }

  #getMessage(type: Protobuf.Type, parameters: object = {}): ProtobufMessage {
    const named = findNamedType(type.fullName.slice(1), parameters)
    const key = named === null ? type : JSON.stringify([type.fullName, parameters])
    const link = () => ({ type, named, message: makeMessage(findRole(type.fullName, named)) })
    return this.#messages.getOrInsertComputed(key, link).message
  }

  #findDefinition(name: string, scope: Protobuf.Type): Definition | undefined {
    if (name.startsWith(".")) return this.#definitions.get(name)
    const scopes = scope.fullName.split(".")
    const candidates = scopes.map((_, n) => [...scopes.slice(0, scopes.length - n), name].join("."))
    return candidates.map((one) => this.#definitions.get(one)).find((found) => found !== undefined)
  }

  #findType(field: Protobuf.Field, scope: Protobuf.Type, named: NamedType | undefined): FieldType {
    const typeName = field.type.replace(/^\./, "")
    const scalar = SCALARS.get(field.type)
    if (scalar !== undefined) {
      return { typeName, scalar: named === undefined ? scalar : applyNamedType(scalar, named), message: null }
    }
    const definition = this.#findDefinition(field.type, scope)
    if (definition === undefined) return { typeName, scalar: null, message: null }
    return isMessage(definition)
      ? { typeName, scalar: null, message: this.#getMessage(definition, readParameters(field)) }
      : { typeName, scalar: makeEnum(definition.values), message: null }
  }

  #linkField(message: ProtobufMessage, scope: Protobuf.Type, field: Protobuf.Field, named?: NamedType): void {
    const type = this.#findType(field, scope, named)
    if (field instanceof loadProtobuf().MapField) {
      const entry = makeMessage("message")
      const key = { typeName: field.keyType, scalar: SCALARS.get(field.keyType) ?? STRING, message: null }
      addField(entry, "key", 1, key, "optional")
      addField(entry, "value", 2, type, "optional")
      return addField(message, field.name, field.id, { typeName: "map", scalar: null, message: entry }, "map")
    }
    // A registry may print a map as the repeated entry that it is short for.
    const isMap = field.repeated && this.#findDefinition(field.type, scope)?.getOption("map_entry") === true
    addField(message, field.name, field.id, type, isMap ? "map" : findLabel(field, type))
  }
}

const findLabel = (field: Protobuf.Field, { scalar }: FieldType): ProtobufField["label"] => {
  if (field.repeated) return "repeated"
  if (field.required) return "required"
  return scalar === null || field.hasPresence ? "optional" : "implicit"
}

/** Lets each field inherit its presence from the file's syntax or edition. The public `resolveAll` also needs every type. */
const resolveFeatures = (root: Protobuf.Root): Protobuf.Root => {
  ;(root as unknown as { _resolveFeaturesRecursive(): void })._resolveFeaturesRecursive()
  return root
}

let builtIns: ReadonlyArray<Protobuf.Root> | undefined

/** Returns the messages at the top of the schema's own file. Throws UnusableSchema or PackageUnavailable. */
export const parseProtobufSchema = ({ references, schema }: SchemaText): ReadonlyArray<ProtobufMessage> => {
  builtIns ??= BUILT_IN_FILES.map((text) => resolveFeatures(parseFile(text)))
  const linker = new Linker()
  const add = (root: Protobuf.Root): Protobuf.Root => {
    linker.add(resolveFeatures(root))
    return root
  }
  try {
    for (const root of builtIns) linker.add(root)
    for (const reference of references) add(parseFile(reference.schema))
    return linker.link(add(parseFile(schema)))
  } catch (error) {
    throw new UnusableSchema(`cannot be parsed: ${error instanceof Error ? error.message : String(error)}`)
  }
}
