/**
 * `npx tsx bench/decoders.ts [WORD]` times the decoders whose name contains the word on large
 * repetitive input, and prints the CPU time of each one's slowest input. It exits with 1 if one
 * exceeds the limit, as a quadratic decoder does.
 */
import { LARGE_ROWS, largeInputs } from '../test/fuzz/decoders/large-inputs.ts'

/** A linear decoder needs less than a tenth of this. */
const CPU_MS_MAX = 1500

for (const row of LARGE_ROWS.filter(({ name }) => name.includes(process.argv[2] ?? ''))) {
  // The name comes first, so that it shows if the decoder hangs.
  process.stdout.write(`${row.name}: `)
  let slowestMs = 0
  for (const input of await largeInputs(row)) {
    const before = process.cpuUsage()
    row.decode(input as never)
    const { user, system } = process.cpuUsage(before)
    slowestMs = Math.max(slowestMs, (user + system) / 1000)
    if (slowestMs > CPU_MS_MAX) break
  }
  const isSlow = slowestMs > CPU_MS_MAX
  console.log(`${slowestMs.toFixed(1)} ms${isSlow ? `, but the limit is ${CPU_MS_MAX} ms` : ''}`)
  if (isSlow) process.exitCode = 1
}
