/**
 * A progress bar on stderr, if that is a terminal and `--json` is off. It is erased when the work
 * ends, so the result stands alone.
 */
import { sizeText } from '../../diagnosis/finding.ts'
import type { Invocation } from '../command.ts'
import { atAnyEnd } from '../signals.ts'

export interface Task {
  readonly label: string
  readonly unit: 'bytes' | 'keys' | 'files'
  /**
   * The total amount, or null if it is unknown. The line then shows the amount so far, and no bar.
   */
  readonly total: number | null
}

/** Adds to the amount that is done. */
export type Advance = (amount: number) => void

const BAR_COLUMNS = { min: 5, max: 30 }

export async function withProgress<T>(
  { io, json }: Pick<Invocation, 'io' | 'json'>,
  task: Task,
  work: (advance: Advance) => Promise<T>,
): Promise<T> {
  if (io.stderr.isTTY !== true || io.env.TERM === 'dumb' || json) return work(() => {})
  const { SingleBar } = (await import('cli-progress')).default
  const startMs = performance.now()
  let done = 0
  const bar = new SingleBar({
    stream: io.stderr,
    clearOnComplete: true,
    // This option truncates long lines instead of changing the terminal's wrap mode.
    linewrap: true,
    format: () => progressLine(task, done, performance.now() - startMs, io.stderr.columns || 80),
  })
  const stop = atAnyEnd(() => bar.stop())
  bar.start(1, 0)
  try {
    return await work((amount) => {
      done += amount
      // Redraw here too, because synchronous work can keep the bar's timer from firing.
      bar.update(0)
    })
  } finally {
    stop()
  }
}

/** Formats the bar: `saving [=====     ]  50%  12 MiB of 24 MiB  3 s left` */
export function progressLine(task: Task, done: number, elapsedMs: number, columns: number): string {
  const { label, unit, total } = task
  const formatAmount = (amount: number): string =>
    unit === 'bytes' ? sizeText(amount) : amount.toLocaleString('en-US')
  const suffix = unit === 'bytes' ? '' : ` ${unit}`
  if (total === null) {
    return `${label}  ${done > 0 ? `${formatAmount(done)}${suffix}  ` : ''}${Math.floor(elapsedMs / 1000)} s`
  }
  const share = total > 0 ? Math.min(1, done / total) : 1
  const isEstimated = share >= 0.001 && share < 1 && elapsedMs >= 1000
  const left = isEstimated ? `  ${Math.ceil((elapsedMs / share - elapsedMs) / 1000)} s left` : ''
  const percent = `${Math.floor(share * 100)}%`.padStart(4)
  const amounts = `${formatAmount(Math.min(done, total))} of ${formatAmount(total)}${suffix}`
  // Size the bar for the longest possible text, so that its width stays constant.
  const freeColumns =
    columns -
    `${label} [] 100%  ${formatAmount(total)} of ${formatAmount(total)}${suffix}  9999 s left `
      .length
  const width = Math.max(BAR_COLUMNS.min, Math.min(BAR_COLUMNS.max, freeColumns))
  const filled = '='.repeat(Math.floor(share * width)).padEnd(width)
  return `${label} [${filled}] ${percent}  ${amounts}${left}`.slice(0, columns - 1)
}
