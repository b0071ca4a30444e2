// timeout: 600 s
// long
/**
 * Generated Workflows on one node, through a kill of workerd, a deploy and a kill of the node.
 * test/unit/functions/workerd/workflow-faults.test.ts tries each boundary.
 */
import { test } from 'uvu'
import { cleanUp } from '../../../support/process/harness.ts'
import { runLoad } from './load.ts'

test.after(cleanUp)

test('each Workflow ends rightly, although nobody asks for its status', () =>
  runLoad({ nodes: 1, count: 12, startsMs: 7500, faultsMs: 15_000, longMs: 3000 }))

test.run()
