/** Renders a flow's guarantee for `check` and `status`. */
import type { GuaranteeSummary } from "../commands/check/check.ts"

/**
 * `absent` is printed if there is no effective guarantee. The reasons are printed only if the effective guarantee differs from the
 * configured one; otherwise the operator need not know why other bindings were rejected.
 */
export const guaranteeLines = (
  { binding, effective, reasons, wanted }: GuaranteeSummary,
  absent: string
): ReadonlyArray<string> => {
  const configured = effective === wanted ? "" : ` (configured: ${wanted})`
  return [
    `guarantee  effective: ${effective ?? absent}${configured}${binding === null ? "" : `, binding ${binding}`}`,
    ...(effective === wanted ? [] : reasons.map((reason) => `           ${reason}`))
  ]
}
