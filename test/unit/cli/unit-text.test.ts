/** The systemd unit's own variable is kept apart from the operator's. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { unitIn, unitText } from '../../../cli/service/unit.ts'

const textWith = (env: Record<string, string>): string =>
  unitText({
    ...{ isSystem: true, data: '/data', user: 'ops', command: ['raft-p2p', 'join'], env },
    ...{ workingDirectory: null, hasLowPort: false },
  })

test('a unit limits the heaps of malloc, which is no setting of the operator', () => {
  assert.match(textWith({}), '\nEnvironment=MALLOC_ARENA_MAX=1\n')
  assert.equal(unitIn(textWith({ A: 'b' }))?.env, { A: 'b' })
})

test("the operator's own limit comes last, so systemd uses it", () => {
  const text = textWith({ MALLOC_ARENA_MAX: '4' })
  assert.equal(text.match(/MALLOC_ARENA_MAX=\d/g), ['MALLOC_ARENA_MAX=1', 'MALLOC_ARENA_MAX=4'])
  assert.equal(unitIn(text)?.env, { MALLOC_ARENA_MAX: '4' })
})

test.run()
