import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { isDiskFull } from '../../../base/files/disk-full.ts'

test('an exceeded quota counts as a full disk, as each runtime reports it', () => {
  for (const message of [
    'ENOSPC: no space left on device, write',
    'EDQUOT: disk quota exceeded, write',
    'Unknown system error -122: Unknown system error -122, write',
    'Disk quota exceeded (os error 122)',
    'Disc quota exceeded (os error 69)',
  ])
    assert.ok(isDiskFull(new Error(message)), message)
  for (const message of ['EIO: i/o error, write', 'Stale file handle (os error 116)'])
    assert.not(isDiskFull(new Error(message)), message)
})

test.run()
