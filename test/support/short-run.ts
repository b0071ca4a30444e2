/**
 * `npm test` is the short run: every kind of test is in it, and tests that repeat something repeat
 * it less often. `npm run test:all` is the long run. What a file does less of in the short run it
 * says here; the runner prints it at the end.
 */
export const IS_SHORT_RUN = process.env.TEST_RUN === 'short'

/** How often to repeat something. Without the runner: as often as in the long run. */
export function rounds(what: string, counts: { readonly short: number; readonly long: number }) {
  if (!IS_SHORT_RUN) return counts.long
  console.log(`SHORTER ${counts.short} of ${counts.long} ${what}`)
  return counts.short
}
