// timeout: 2400 s
// long
/**
 * A soak of generated Workflows on three nodes, through kills and deploys: `SOAK_COUNT` of them,
 * 200 by default, for `SOAK_MINUTES`, 10 by default.
 */
import { test } from 'uvu'
import { cleanUp } from '../../../support/process/harness.ts'
import { runLoad } from './load.ts'

const { SOAK_COUNT = 200, SOAK_MINUTES = 10 } = process.env
const SOAK_MS = +SOAK_MINUTES * 60_000

test.after(cleanUp)

test('no Workflow stalls, and each ends rightly', () =>
  runLoad({ nodes: 3, count: +SOAK_COUNT, startsMs: SOAK_MS, faultsMs: SOAK_MS, longMs: 62_000 }))

test.run()
