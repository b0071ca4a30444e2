/**
 * The seed of all randomized tests. It is fixed, so that one commit always runs the same cases;
 * `TEST_SEED=7` draws others.
 */
export const SEED = Number(process.env.TEST_SEED || 1)

if (!Number.isInteger(SEED) || SEED < 0 || SEED >= 2 ** 31) {
  throw new Error(
    `TEST_SEED must be an integer from 0 to 2^31 - 1, but is "${process.env.TEST_SEED}"`,
  )
}
