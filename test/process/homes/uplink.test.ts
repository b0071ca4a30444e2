// timeout: 400 s
// long
/** Counts what uploads cost a thin uplink, with the kernel's TCP and with punched links. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { natLabAllowed } from '../../support/process/nat-lab.ts'
import { PHOTO_BYTES, sentDuring, upload } from './household.ts'
import { buildTown, moveIn, removeTowns } from './three-homes.ts'

const inLab = natLabAllowed() ? test : test.skip
test.after.each(removeTowns)

for (const [kind, carrier] of [
  ['open', 'direct'],
  ['keep', 'punched'],
] as const) {
  inLab(`a photo crosses the uploader's line about once, over ${carrier} links`, async () => {
    const town = await buildTown(kind)
    const [first] = await moveIn(town)
    const [sent = 0, ...others] = await sentDuring(town, async () => {
      await upload(first.s3, { count: 8 })
      await first.settled()
    })
    const stored = 8 * PHOTO_BYTES
    assert.ok(sent > stored && sent < 1.35 * stored, `${sent / stored} bytes for each byte`)
    assert.ok(others.reduce((sum, one) => sum + one, sent) > 2 * stored, 'three copies')
  })
}

test.run()
