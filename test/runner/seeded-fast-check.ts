/** Stands in for `fast-check` in the bundles, so that no property takes its seed from the clock. */
import * as fc from 'fast-check'
import { SEED } from '../support/seed.ts'

fc.configureGlobal({ seed: SEED })

export * from 'fast-check'
