/** The order in which a node calls its features, and how their results combine. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Features } from '../../../node/features.ts'

const features = suite('features')

features('listen one after the other, and all close at once in the reverse order', async () => {
  const all = new Features()
  const calls = [] as string[]
  const ends = [] as (() => void)[]
  for (const name of ['files', 'domains']) {
    all.add({
      async listen() {
        calls.push(`${name} opens`)
        await null
        calls.push(`${name} listens`)
      },
      drain: () => void calls.push(`${name} drains`),
      close() {
        calls.push(`${name} closes`)
        return new Promise<void>((resolve) => ends.push(resolve))
      },
    })
    all.add({})
  }
  await all.listen(null)
  all.drain()
  const closed = all.close().then(() => calls.push('closed'))
  ends[0]?.()
  await new Promise(setImmediate)
  calls.push('the last one ends')
  ends[1]?.()
  await closed
  assert.equal(calls, [
    ...['files opens', 'files listens', 'domains opens', 'domains listens'],
    ...['domains drains', 'files drains', 'domains closes', 'files closes'],
    ...['the last one ends', 'closed'],
  ])
})

features('an admin operation goes to its owner, and each guard may refuse it', async () => {
  const all = new Features()
  for (const own of ['a', 'b']) {
    all.add({
      operations: { [own]: async () => own },
      guard: async (name, _, run) => (name === `not ${own}` ? 'refused' : `${own}(${await run()})`),
    })
  }
  all.add({})
  assert.equal([await all.admin('b', null), all.admin('c', null)], ['b', null])
  const guarded = ['x', 'not a', 'not b'].map((name) => all.guard(name, null, async () => 'ran'))
  assert.equal(await Promise.all(guarded), ['a(b(ran))', 'refused', 'a(refused)'])
})

features.run()
