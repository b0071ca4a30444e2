// timeout: 900 s
// long
/** The integrity test (matrix.ts) with nodes on Bun. */
import { suite } from 'uvu'
import { addIntegrityTests } from './matrix.ts'

const integrity = suite('integrity on Bun')
addIntegrityTests(integrity, 'bun')
integrity.run()
