/** The parameters of one transform or predicate, which config/transforms.ts has validated. */
import type { PredicateSpec } from "../../config/types.ts"

export const readParameters = ({ name, params }: Pick<PredicateSpec, "name" | "params">) => {
  const required = (key: string): string => {
    const value = params.get(key)
    if (value === undefined) throw new Error(`${name}.${key} is missing`)
    return value
  }
  return { optional: (key: string) => params.get(key), required }
}

export type Parameters = ReturnType<typeof readParameters>
