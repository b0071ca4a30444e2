/** What a visitor hears of a volume that the node does not know. */
import { PassThrough } from 'node:stream'
import { setTimeout as pause } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { VolumeVisitors } from '../../../server/proxy/volume-visitors.ts'
import { NodeVolumes } from '../../../server/volumes.ts'

test('a visitor waits while the node catches up, and is refused only afterwards', async () => {
  let ready = false
  const volumes = new NodeVolumes({ replica: null, readiness: () => ({ ready, reason: '' }) })
  let answer = ''
  const near = new PassThrough().on('data', (bytes) => {
    answer += bytes
  })
  const visitor = { address: '127.0.0.1', s3Port: 0 }
  const served = new VolumeVisitors(volumes, { dial: () => undefined }).serve(
    near,
    { name: 'notes' },
    visitor,
  )
  await pause(300)
  assert.is(answer, '')
  ready = true
  // The visitor's own timer does not keep the process alive.
  await Promise.all([served, pause(600)])
  assert.match(answer, /^HTTP\/1.1 503 .*there is no volume notes/s)
})

test.run()
