// timeout: 900 s
// long
import { testRows } from './table.ts'

testRows(3, [
  'a full data disk',
  "full data disks but the leader's",
  'a full disk for files',
  'a saturated uplink',
  'one member down',
  'no internet',
  'slow DNS',
])
