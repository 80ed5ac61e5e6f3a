/** A MirrorMaker file after parsing, whatever its format. */
import type { ConfigProblem } from "../problems.ts"

/** One key and value, as written in the file. */
export interface Property {
  readonly key: string
  readonly value: string
  /** 1-based. */
  readonly line: number | null
  /** For the generated file: what the operator must provide for this value. */
  readonly comment?: string
  /** Why the value cannot be used. It is a problem only if the key is imported. */
  readonly refusal?: string
}

/**
 * A property that is not applied. `unneeded`: nothing is lost. `unsupported`: onceover behaves differently. `unknown`:
 * MirrorMaker ignores it too, but its author may not know that.
 */
export interface IgnoredProperty {
  readonly kind: "unneeded" | "unsupported" | "unknown"
  readonly from: Property
  readonly why: string
}

/** A property and its key without the cluster or flow prefix. */
export interface NamedProperty {
  readonly name: string
  readonly from: Property
}

/** What was found while reading one file. */
export interface FileFindings {
  readonly problems: Array<ConfigProblem>
  readonly ignored: Array<IgnoredProperty>
  readonly warnings: Array<string>
  /** The flow's connectors, by their names on Connect. */
  connectorNames?: ReadonlyArray<string>
}

export interface Mm2File {
  /**
   * `dedicated`: prefixes define clusters and flows. `connector`: one flow, as Connect's REST API takes it.
   * `strimzi`: the keys of dedicated mode, with the defaults of a connector.
   */
  readonly style: "dedicated" | "connector" | "strimzi"
  /** Fields of a resource or of JSON that became no property. */
  readonly ignored?: ReadonlyArray<IgnoredProperty>
  /** Where the flow may not do what the connectors did, each with its remedy. */
  readonly warnings?: ReadonlyArray<string>
  readonly connectorNames?: ReadonlyArray<string>
  readonly properties: ReadonlyArray<Property>
  readonly problems: ReadonlyArray<ConfigProblem>
}
