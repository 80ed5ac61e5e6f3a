/** Times the steps that a running `promote` announces. */

export interface TimedStep {
  readonly step: string
  readonly fromSeconds: number
}

const WATCH_MS = 50

const listSteps = (output: string): ReadonlyArray<string> =>
  [...output.matchAll(/^onceover: flow \S+ (?!still)(.*)/gm)].map(([, step = ""]) => step)

/** Awaits `exited`. Returns its result, and the steps from now until then. */
export const timeSteps = async <A>(readOutput: () => string, exited: Promise<A>) => {
  const [startMs, earlier] = [performance.now(), listSteps(readOutput()).length]
  const readSeconds = (): number => (performance.now() - startMs) / 1000
  const steps: Array<TimedStep> = []
  const watch = setInterval(() => {
    const announced = listSteps(readOutput()).slice(earlier + steps.length)
    steps.push(...announced.map((step) => ({ step, fromSeconds: readSeconds() })))
  }, WATCH_MS)
  const result = await exited.finally(() => clearInterval(watch))
  return { result, seconds: readSeconds(), steps }
}

export const formatStep = ({ fromSeconds, step }: TimedStep): string => `  from ${fromSeconds.toFixed(1)} s: ${step}`
