// timeout: 900 s
// long
import { testRows } from './table.ts'

testRows(1, [
  'a full state',
  'a full data disk',
  'a full disk for files',
  'a saturated uplink',
  'no internet',
  'slow DNS',
])
