/** Reports the types of the fields that a mask changes, for `check`. It costs time for each value, so a running flow has none. */
import type { FieldReports } from "../../metrics/maskCounts.ts"
import { nameKind } from "./fields/hashes.ts"
import type { RuleOptions } from "./fields/rules.ts"
import type { Part } from "./fields/wireFormat.ts"

export class FieldWatcher {
  /** The source topic of the record that is being masked. */
  topic = ""
  readonly #reports: FieldReports
  /** A reader reports a hash directly after it has computed it. */
  #lastHashed = ""

  constructor(reports: FieldReports) {
    this.#reports = reports
  }

  watch(options: RuleOptions, part: Part): RuleOptions {
    const remember = <A extends string | number | Buffer>(hash: (value: A) => string) => (value: A): string => {
      this.#lastHashed = String(value)
      return hash(value)
    }
    return {
      ...options,
      hash: options.hash && remember(options.hash),
      permute: options.permute && remember(options.permute),
      onHashed: (path, kind) =>
        this.#reports.addHashed({ topic: this.topic, part, path }, nameKind(kind), this.#lastHashed),
      onUnknownType: (path, name) => this.#reports.addUnknownType({ topic: this.topic, part, path }, name)
    }
  }
}
