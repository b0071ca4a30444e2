// timeout: 400 s
// long
/** These are the two rows that the gate of CI checks. */
import { testRows } from './table.ts'

testRows(3, ['a full state', 'no majority'])
