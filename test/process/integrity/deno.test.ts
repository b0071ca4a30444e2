// timeout: 900 s
// long
/** The integrity test (matrix.ts) with nodes on Deno. */
import { suite } from 'uvu'
import { addIntegrityTests } from './matrix.ts'

const integrity = suite('integrity on Deno')
addIntegrityTests(integrity, 'deno')
integrity.run()
