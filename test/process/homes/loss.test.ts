// timeout: 400 s
// long
/** An upload times out on a lack of progress, and not because a line is slow. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { natLabAllowed } from '../../support/process/nat-lab.ts'
import { upload } from './household.ts'
import { buildTown, HOMES, moveIn, removeTowns } from './three-homes.ts'

const inLab = natLabAllowed() ? test : test.skip
test.after.each(removeTowns)

inLab('ten uploads at once are all stored, at 10 Mbit/s with 1 % loss', async () => {
  const town = await buildTown()
  const [first] = await moveIn(town)
  await town.lines.set(HOMES, { uplinkMbit: 10, loss: 0.01 })
  for (const [key, body] of await upload(first.s3, { count: 20, atOnce: 10 }))
    assert.ok((await first.s3('GET', key)).equals(body))
})

test.run()
