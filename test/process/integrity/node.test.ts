// timeout: 900 s
/** The integrity test (matrix.ts) with nodes on Node. */
import { suite } from 'uvu'
import { addIntegrityTests } from './matrix.ts'

const integrity = suite('integrity on Node')
addIntegrityTests(integrity, 'node')
integrity.run()
