/** What all parts of a demo run share: its screen, and the steps that clean up after it. */

export interface DemoContext {
  readonly print: (text: string) => void
  /** Prints a line with the seconds since the start, and its details below. */
  readonly log: (text: string, ...details: ReadonlyArray<string>) => void
  /** Adds a step to `cleanUp`, which runs them in reverse order. */
  readonly defer: (step: () => Promise<void> | void) => void
  readonly cleanUp: () => Promise<void>
}

export const formatCount = (count: number): string => count.toLocaleString("en-US")

export const makeDemoContext = (print: (text: string) => void): DemoContext => {
  const startedAtMs = performance.now()
  const steps: Array<() => Promise<void> | void> = []
  return {
    print,
    log: (text, ...details) => {
      print(`${((performance.now() - startedAtMs) / 1000).toFixed(1).padStart(6)} s  ${text}`)
      for (const detail of details) print(`            ${detail}`)
    },
    defer: (step) => void steps.push(step),
    cleanUp: async () => {
      for (let step = steps.pop(); step !== undefined; step = steps.pop()) {
        await Promise.try(step).catch(() => undefined)
      }
    }
  }
}
