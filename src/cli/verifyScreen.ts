/**
 * Shows the progress of `onceover verify` on standard error: a bar with rate and time left on a terminal, otherwise a
 * line every few seconds. Standard output is reserved for the report.
 */
import type { VerifyProgress } from "../commands/verify/options.ts"
import { pluralize } from "../util/plural.ts"

export interface VerifyScreen {
  readonly show: (progress: VerifyProgress) => void
  /** Restores the terminal. */
  readonly end: () => void
}

/** Milliseconds of a monotonic clock. */
type Now = () => number

const LINE_EVERY_MS = 10_000
const DRAW_EVERY_MS = 200
const formatDuration = (n: number): string =>
  n < 60 ? `${Math.round(n)} s` : n < 3_600 ? `${Math.round(n / 60)} min` : `${(n / 3_600).toFixed(1)} h`

/** Estimates the rate and the time left, measured from the first offset read. */
const makeEstimator = (now: Now) => {
  let startedAt: number | null = null
  return ({ done, total }: VerifyProgress): { readonly rate: number; readonly left: number | null } => {
    if (done === 0) return { rate: 0, left: null }
    startedAt ??= now()
    const elapsed = (now() - startedAt) / 1_000
    const rate = elapsed < 0.5 ? 0 : done / elapsed
    return { rate, left: rate === 0 ? null : Math.max(0, total - done) / rate }
  }
}

const formatProgress = (
  progress: VerifyProgress,
  { left, rate }: ReturnType<ReturnType<typeof makeEstimator>>
): string =>
  progress.waiting !== null
    ? `waiting: ${progress.waiting}`
    : `${progress.done.toLocaleString("en-US")} of ${pluralize(progress.total.toLocaleString("en-US"), "offset")}, ${
      Math.round(rate).toLocaleString("en-US")
    }/s${left === null ? "" : `, ${formatDuration(left)} left`}`

const openLines = (err: (text: string) => void, now: Now): VerifyScreen => {
  const estimate = makeEstimator(now)
  let printedAt = now()
  return {
    show: (progress) => {
      const speed = estimate(progress)
      if (now() - printedAt < LINE_EVERY_MS || (progress.total === 0 && progress.waiting === null)) return
      printedAt = now()
      err(`onceover: ${formatProgress(progress, speed)}\n`)
    },
    end: () => {}
  }
}

const openBar = async (now: Now): Promise<VerifyScreen> => {
  const { Presets, SingleBar } = (await import("cli-progress")).default
  const bar = new SingleBar({
    format: "{bar} {percentage}%  {text}",
    stream: process.stderr,
    hideCursor: true,
    clearOnComplete: true,
    // Drawn by `show`, so that no timer keeps the process alive.
    noTTYOutput: false,
    autopadding: true,
    barsize: 24,
    fps: 1_000 / DRAW_EVERY_MS
  }, Presets.shades_classic)
  const estimate = makeEstimator(now)
  let drawnAt = -Infinity
  bar.start(1, 0, { text: "" })
  return {
    show: (progress) => {
      const speed = estimate(progress)
      if (now() - drawnAt < DRAW_EVERY_MS) return
      drawnAt = now()
      bar.setTotal(Math.max(1, progress.total))
      bar.update(progress.done, { text: formatProgress(progress, speed) })
    },
    end: () => bar.stop()
  }
}

export const openScreen = async (
  terminal: boolean,
  err: (text: string) => void,
  now: Now = () => performance.now()
): Promise<VerifyScreen> => terminal ? openBar(now) : openLines(err, now)
