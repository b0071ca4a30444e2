// timeout: 400 s
// long
/** Counts what uploads cost a thin uplink, with the kernel's TCP and with punched links. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { natLabAllowed } from '../../support/process/nat-lab.ts'
import { PHOTO_BYTES, sentDuring, upload } from './household.ts'
import { buildTown, HOMES, moveIn, removeTowns } from './three-homes.ts'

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

inLab('ten uploads at once are all stored, at 10 Mbit/s with 1 % loss', async () => {
  const town = await buildTown()
  const [first] = await moveIn(town)
  await town.lines.set(HOMES, { uplinkMbit: 10, loss: 0.01 })
  for (const [key, body] of await upload(first.s3, { count: 20, atOnce: 10 }))
    assert.ok((await first.s3('GET', key)).equals(body))
})

test.run()
