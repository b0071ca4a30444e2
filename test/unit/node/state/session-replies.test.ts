/** The replies of one session, against a plain list. */
import * as fc from 'fast-check'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bytesOfReply } from '../../../../node/state/sessions/kept-reply.ts'
import { SessionReplies } from '../../../../node/state/sessions/session-replies.ts'

const replyOf = (sequence: number) => new Uint8Array(sequence % 7).fill(sequence)

test('they are kept in order through adds, drops, packing and copies', async () => {
  const steps = fc.array(fc.constantFrom('add', 'add', 'add', 'drop', 'drop', 'pack', 'copy'), {
    minLength: 300,
  })
  const property = fc.property(steps, (all) => {
    let replies = new SessionReplies()
    const kept: number[] = []
    let dropped = -1
    for (const [at, step] of all.entries()) {
      // Retries make sequences arrive out of order.
      const sequence = at ^ 3
      if (step === 'add') {
        replies.add(sequence, replyOf(sequence))
        kept.push(sequence)
      } else if (step === 'drop' && kept.length > 0) {
        dropped = kept.shift() as number
        assert.is(replies.firstLength, replyOf(dropped).length)
        assert.equal(bytesOfReply(replies.takeFirst()), replyOf(dropped))
      } else if (step === 'pack') {
        const packed: number[] = []
        replies.pack(1, (one) => packed.push(one))
        assert.equal(packed, kept.slice(1))
      } else if (step === 'copy') replies = new SessionReplies(replies)
      assert.equal(
        [
          replies.size,
          replies.firstSequence,
          replies.has(dropped),
          kept.every((one) => replies.has(one)),
        ],
        [kept.length, kept[0] ?? Number.POSITIVE_INFINITY, false, true],
      )
    }
    assert.equal(
      [...replies].map(([sequence, reply]) => [sequence, bytesOfReply(reply)]),
      kept.map((sequence) => [sequence, replyOf(sequence)]),
    )
  })
  await fc.assert(property, { seed: 38, numRuns: 30 })
})

test.run()
