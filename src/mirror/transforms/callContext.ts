/** The second argument of a user's transform. */
import { pinHiddenClass } from "../../util/pinHiddenClass.ts"
import type { TransformContext, TransformParams } from "./api.ts"

/** An AbortController costs more than a simple transform, so it is created on first use. The methods are static to hide them. */
export class CallContext implements TransformContext {
  readonly params: TransformParams
  declare readonly signal: AbortSignal
  #controller: AbortController | null = null
  #reason: Error | null = null
  #onAbort: (() => void) | null = null

  static readonly #SIGNAL: PropertyDescriptor = {
    enumerable: true,
    get(this: CallContext): AbortSignal {
      this.#controller ??= new AbortController()
      if (this.#reason !== null) this.#controller.abort(this.#reason)
      return this.#controller.signal
    }
  }

  constructor(params: TransformParams) {
    this.params = params
    // An own property, so that a transform can spread the context into the options of `fetch`.
    Object.defineProperty(this, "signal", CallContext.#SIGNAL)
  }

  /** Whether a call has asked for the signal, or listens for the abort. */
  static isUsed(context: CallContext): boolean {
    return context.#controller !== null || context.#onAbort !== null
  }

  static abort(context: CallContext, reason: Error): void {
    context.#reason = reason
    context.#controller?.abort(reason)
    context.#onAbort?.()
  }

  /** Sets the one listener that needs no signal. */
  static onAbort(context: CallContext, listener: () => void): void {
    context.#onAbort = listener
  }
}
pinHiddenClass(new CallContext({}))
