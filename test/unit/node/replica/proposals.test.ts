/**
 * A request that is asked for again while its first entry is on its way joins that entry; nothing
 * else is ever taken for it.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { EntryId } from '../../../../node/raft/types.ts'
import { Proposals } from '../../../../node/replica/proposals.ts'
import {
  type Command,
  decodeCommand,
  encodeCommand,
  KEYED_HEADER_BYTES,
} from '../../../../protocol/protocol.ts'
import { OTHER_KEY, SESSION_KEY } from '../../../support/session-key.ts'

const proposals = suite('proposals')

function command(change: Partial<Command> = {}): Uint8Array {
  const base = { kind: 'operation', session: 3, sequence: 7, firstOutstanding: 7 } as const
  const sessionKey = SESSION_KEY
  return encodeCommand({ ...base, sessionKey, operation: Uint8Array.of(1), ...change } as Command)
}

function applied<T>(table: Proposals<T>, index: number, term: number) {
  const found = table.applied({ index, term })
  if (found === null) return null
  return { requesters: found.proposals.map(({ requesters }) => requesters), same: found.same }
}

function joins<T>(table: Proposals<T>, bytes: Uint8Array, requester: T): boolean {
  return table.join(bytes, decodeCommand(bytes), requester)
}

/** One entry with these commands. */
function add<T>(table: Proposals<T>, id: EntryId, ...writes: readonly [Uint8Array, T][]): void {
  for (const [bytes, requester] of writes) table.gather(bytes, decodeCommand(bytes), requester)
  table.entered(id)
}

proposals(
  'the same request waits for the entry that is on its way, and all who asked are answered once',
  () => {
    const table = new Proposals<string>()
    assert.not(joins(table, command(), 'early'), 'nothing is on its way yet')
    add(table, { term: 2, index: 5 }, [command(), 'first'])
    assert.ok(joins(table, command(), 'again'))
    assert.equal(applied(table, 5, 2), { requesters: [['first', 'again']], same: true })
    assert.is(applied(table, 5, 2), null)
    assert.not(joins(table, command(), 'late'), 'what is applied is joined no more')
    add(table, { term: 4, index: 5 }, [command({ sequence: 9 }), 'another'])
    assert.not(joins(table, command(), 'late'), 'nor is what stands in its place')
  },
)

proposals(
  'another sequence, session, session key or operation and an opening are requests of their own',
  () => {
    const table = new Proposals<string>()
    add(table, { term: 2, index: 4 }, [command({ sequence: 71 }), 'earlier'])
    add(table, { term: 2, index: 5 }, [command(), 'first'])
    for (const other of [
      command({ sequence: 8 }),
      command({ session: 4 }),
      command({ sessionKey: OTHER_KEY }),
      command({ operation: Uint8Array.of(2) }),
      command({ session: 37, sequence: 1, firstOutstanding: 1 }),
    ]) {
      assert.not(joins(table, other, 'other'))
    }
    const zeros = { session: 0, sequence: 0, firstOutstanding: 0 }
    const opening = command({ kind: 'openSession', ...zeros, operation: new Uint8Array(0) })
    add(table, { term: 2, index: 6 }, [opening, 'one'])
    assert.not(joins(table, opening, 'two'), 'each opening is another session')
  },
)

proposals(
  'a write that names itself joins itself, and neither another name nor another request',
  () => {
    const named = (change: Partial<Command>, ...bytes: readonly [at: number, byte: number][]) => {
      const operation = new Uint8Array(KEYED_HEADER_BYTES + 1).fill(7)
      for (const [at, byte] of bytes) operation[at] = byte
      return command({
        kind: 'keyed',
        session: 0,
        sequence: 2,
        firstOutstanding: 0,
        operation,
        ...change,
      })
    }
    const table = new Proposals<string>()
    add(table, { term: 2, index: 5 }, [named({}), 'first'])
    assert.ok(joins(table, named({}), 'again'))
    for (const other of [
      named({}, [0, 8]),
      named({}, [31, 8]),
      named({}, [32, 8]),
      named({}, [KEYED_HEADER_BYTES - 1, 8]),
      named({ sequence: 3 }),
      command({ session: 0, sequence: 2 }),
    ]) {
      assert.not(joins(table, other, 'other'))
    }
  },
)

proposals('an entry of another term in its place is not what was asked for', () => {
  const table = new Proposals<string>()
  add(table, { term: 2, index: 5 }, [command(), 'first'])
  assert.equal(applied(table, 5, 3), { requesters: [['first']], same: false })
  assert.not(joins(table, command(), 'again'))
})

proposals(
  'whoever waits is given back when the leadership ends, and nobody waits after that',
  () => {
    const table = new Proposals<string>()
    add(table, { term: 2, index: 5 }, [command(), 'a'])
    joins(table, command(), 'b')
    add(table, { term: 2, index: 6 }, [command({ sequence: 8 }), 'c'])
    assert.equal(table.abandon(), ['a', 'b', 'c'])
    assert.equal(table.abandon(), [])
    assert.not(joins(table, command(), 'd'))
  },
)

proposals('who asks without end does not fill the memory', () => {
  const table = new Proposals<number>()
  add(table, { term: 2, index: 5 }, [command(), 0])
  for (let i = 1; i <= 1000; i++) joins(table, command(), i)
  const [requesters = []] = applied(table, 5, 2)?.requesters ?? []
  assert.is(requesters.length, 32)
  assert.is(requesters.at(-1), 1000)
})

proposals(
  'who leads no more forgets what was asked for, so that later nobody joins a stranger',
  () => {
    const table = new Proposals<string>()
    add(table, { term: 2, index: 5 }, [command(), 'first'])
    assert.equal(table.abandon(), ['first'])
    // It leads again, and something else stands at that index.
    add(table, { term: 4, index: 5 }, [command({ sequence: 9 }), 'another'])
    assert.not(joins(table, command(), 'first again'))
    assert.equal(applied(table, 5, 4)?.requesters, [['another']])
  },
)

proposals('the writes of an entry are answered by their positions', () => {
  const table = new Proposals<string>()
  const writes = [1, 2, 3].map((sequence) => command({ sequence }))
  const [first, second, third] = writes as [Uint8Array, Uint8Array, Uint8Array]
  table.gather(first, decodeCommand(first), 'a')
  table.gather(second, decodeCommand(second), 'b')
  assert.ok(joins(table, second, 'b again'), 'before the turn is over')
  assert.equal(table.gathered, [first, second])
  table.entered({ term: 2, index: 5 })
  assert.equal([table.gathered, table.gatheredBytes], [[], 0])
  assert.ok(joins(table, first, 'a again'))
  add(table, { term: 2, index: 6 }, [third, 'c'])
  const expected = [
    ['a', 'a again'],
    ['b', 'b again'],
  ]
  assert.equal(applied(table, 5, 2), { requesters: expected, same: true })
  assert.equal(applied(table, 6, 2), { requesters: [['c']], same: true })
})

proposals('what cannot enter the log is given back, and joined no more', () => {
  const table = new Proposals<string>()
  table.gather(command(), decodeCommand(command()), 'a')
  assert.equal(table.giveUp(), ['a'])
  assert.not(joins(table, command(), 'a again'))
  assert.equal(table.gathered, [])
})

proposals.run()
