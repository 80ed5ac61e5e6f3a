/** The transform `enrich`, which every process of the drill provides. It calls a service that a history can take down. */
import { provideTransforms } from "../../../src/mirror/transforms/provided.ts"

/** Its name among a machine's `down`. */
export const ENRICHMENT_SERVICE = "enrichment"

export const ENRICH = { transforms: ["enrich"], "transforms.enrich.type": "provided" }
/** A release of the transform that fails on every record. */
export const BROKEN_RELEASE = "transforms.enrich.params.broken"
/** The transform routes its record to a name that no topic can have. */
export const MISROUTED_KEY = "misrouted"

export const provideEnrich = (down: ReadonlySet<string>) =>
  provideTransforms({
    enrich: ({ key, value }, { params }) => {
      if (params["broken"] === "yes") throw new TypeError("customer is undefined")
      if (down.has(ENRICHMENT_SERVICE)) throw Object.assign(new Error("connection refused"), { retriable: true })
      return String(key) === MISROUTED_KEY ? { topic: "docker/api" } : { value }
    }
  })
