/** A progress bar on stderr, if that is a terminal. */

/**
 * Hands the pieces to `consume`, and shows how many bytes it has taken.
 * @param {AsyncIterable<Uint8Array>} pieces
 * @param {number | null} totalBytes Null: unknown, as of a pipe.
 * @param {(pieces: AsyncIterable<Uint8Array>) => Promise<unknown>} consume
 */
export async function withProgress(pieces, totalBytes, consume) {
  if (!process.stderr.isTTY || process.env.TERM === 'dumb') return consume(pieces)
  const { SingleBar } = (await import('cli-progress')).default
  const bar = new SingleBar({
    format: totalBytes ? '{bar} {percentage}%  {value} of {total}  {rate}' : '{value}  {rate}',
    barsize: 20,
    barCompleteChar: '█',
    barIncompleteChar: '░',
    // Cuts the line to the width of the terminal, and leaves the terminal's modes alone.
    linewrap: process.stderr.columns > 0 ? true : null,
    formatValue: (value, _, type) => (type === 'percentage' ? value : sizeOf(value)),
  })
  const startedMs = performance.now()
  async function* counted() {
    let bytes = 0
    for await (const piece of pieces) {
      yield piece
      bytes += piece.length
      bar.update(bytes, { rate: `${sizeOf((1000 * bytes) / (performance.now() - startedMs))}/s` })
    }
  }
  bar.start(totalBytes || Number.MAX_SAFE_INTEGER, 0, { rate: '' })
  return consume(counted()).finally(() => bar.stop())
}

function sizeOf(bytes) {
  const power = Math.min(4, Math.floor(Math.log10(Math.max(1, bytes)) / 3))
  return `${(bytes / 1000 ** power).toFixed(power && 1)} ${['B', 'kB', 'MB', 'GB', 'TB'][power]}`
}
