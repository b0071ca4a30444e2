/**
 * The time limits in tests are for an idle machine, and the runner starts several files on each
 * core. One configured factor stretches them all, election timeouts included.
 */
const PATIENCE = Number(process.env.TEST_PATIENCE || 2)

if (!Number.isInteger(PATIENCE) || PATIENCE < 1) {
  throw new Error(
    `TEST_PATIENCE must be an integer of at least 1, but is "${process.env.TEST_PATIENCE}"`,
  )
}

/** Returns the factor for time limits. It is an integer, because timers take no fractions. */
export function patience(): number {
  return PATIENCE
}
