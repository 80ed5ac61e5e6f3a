/** Draws envelopes as JsonConverter writes them, and as other producers do. */
import { drawJsonValue, drawStruct } from "./connectTypes.ts"
import type { Drawing, DrawnSchema } from "./drawing.ts"

export const drawEnvelopeSchema = (drawing: Drawing): DrawnSchema => {
  const schema = drawStruct(drawing)
  const drawRecord = (): Buffer => {
    const payload = drawJsonValue(drawing, schema, "payload")
    const envelope = drawing.isOneIn(3) ? { payload, schema } : { schema, payload }
    return Buffer.from(drawing.pick(["", "", "\ufeff", " "]) + JSON.stringify(envelope, null, drawing.pick([0, 0, 1])))
  }
  return { schema: null, drawRecord }
}
