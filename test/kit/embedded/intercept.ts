/** Changes how one embedded cluster serves an API: errors for single partitions, altered responses, older versions. */
import type { Api, Decoded, Encoded } from "../../../src/kafka/wire/protocol/schema.ts"
import type { Embedded } from "./embedded.ts"
import { type Call, type Handler, Waiting } from "./handlers/handler.ts"

type Result<Res> = Encoded<Res> | Waiting<Encoded<Res>>

const replace = ({ driver: { engine } }: Embedded, key: number, change: (handler: Handler) => Partial<Handler>) => {
  const handler = engine.handlerOf(key) as Handler
  engine.setHandler({ ...handler, ...change(handler) })
}

/** Runs `around` for each request that a broker executes. `handle` is the broker's own behaviour. */
export const intercept = <Req, Res>(
  embedded: Embedded,
  api: Api<Req, Res>,
  around: (call: Call<Decoded<Req>>, handle: (call: Call<Decoded<Req>>) => Result<Res>) => Result<Res>
): void => replace(embedded, api.key, ({ handle }) => ({ handle: (call) => around(call as never, handle as never) }))

/** Applies `edit` to a response now, or when its long poll ends. */
export const mapResult = <A extends object>(result: A | Waiting<A>, edit: (response: A) => A): A | Waiting<A> =>
  result instanceof Waiting
    ? new Waiting(result.untilMs, (nowMs, last) => {
      const response = result.attempt(nowMs, last)
      return response === null ? null : edit(response)
    })
    : edit(result)

export const editResponses = <Req, Res>(
  embedded: Embedded,
  api: Api<Req, Res>,
  edit: (response: Encoded<Res>, call: Call<Decoded<Req>>) => Encoded<Res>
): void => intercept(embedded, api, (call, handle) => mapResult(handle(call), (response) => edit(response, call)))

/** Offers no version after `max` on connections that open from now on. */
export const limitVersion = (embedded: Embedded, { key }: { readonly key: number }, max: number): void =>
  replace(embedded, key, ({ api }) => ({ api: { ...api, versions: { ...api.versions, max } } }))
