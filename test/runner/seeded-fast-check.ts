/** Stands in for `fast-check` in the bundles, so that no property takes its seed from the clock. */
import fc from 'fast-check'
import { SEED } from '../support/seed.ts'

fc.configureGlobal({ seed: SEED })

export * from 'fast-check'
export default fc
