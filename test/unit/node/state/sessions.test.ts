/**
 * The replicated sessions: exactly once, the floor, expiry of the least recently used, the limit on
 * replies, and the hash.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Random } from '../../../../node/raft/random.ts'
import {
  REPLIES_MAX,
  SESSIONS_GIVEN_UP,
  SESSIONS_MAX,
  Sessions,
} from '../../../../node/state/sessions/sessions.ts'
import {
  type Command,
  decodeOutcome,
  decodeSessionId,
  type Outcome,
} from '../../../../protocol/protocol.ts'
import { bytesOf, textOf } from '../../../support/raft/raft-cluster.ts'
import { OTHER_KEY, SESSION_KEY } from '../../../support/session-key.ts'
import { rounds } from '../../../support/short-run.ts'

const FULL_TABLES = rounds('full tables of sessions', { short: 1, long: 5 })
const NOTHING = new Uint8Array(0)

/** Sessions with a machine that only counts: the reply to every run is its number. */
class Lab {
  readonly sessions = new Sessions()
  readonly ran: string[] = []

  #outcome(command: Command): Outcome {
    const bytes = this.sessions.apply(command, (operation) => {
      this.ran.push(textOf(operation))
      return bytesOf(`run ${this.ran.length}`)
    })
    return decodeOutcome(bytes)
  }

  apply(command: Command): { status: string; text: string } {
    const { status, body } = this.#outcome(command)
    return { status, text: textOf(body) }
  }

  open(address = 0, connection = 0): number {
    const { body } = this.#outcome({
      kind: 'openSession',
      session: address,
      sessionKey: SESSION_KEY,
      sequence: connection,
      firstOutstanding: 0,
      operation: NOTHING,
    })
    return decodeSessionId(body)
  }

  close(session: number, sessionKey = SESSION_KEY): string {
    const numbers = { session, sequence: 0, firstOutstanding: 0 }
    return this.apply({ kind: 'closeSession', sessionKey, ...numbers, operation: NOTHING }).status
  }

  /** Operation `sequence`; every reply below `floor` has reached the client. */
  run(
    session: number,
    sequence: number,
    floor = 1,
    sessionKey = SESSION_KEY,
  ): { status: string; text: string } {
    const operation = bytesOf(`${session}.${sequence}`)
    const numbers = { session, sequence, firstOutstanding: floor }
    return this.apply({ kind: 'operation', sessionKey, ...numbers, operation })
  }
}

const sessions = suite('sessions')

sessions('an operation runs once, and a repeat gets the very reply of the first time', () => {
  const lab = new Lab()
  const id = lab.open()
  assert.is(id, 1)
  assert.equal(lab.run(id, 1), { status: 'done', text: 'run 1' })
  assert.equal(lab.run(id, 2), { status: 'done', text: 'run 2' })
  assert.equal(lab.run(id, 1), { status: 'done', text: 'run 1' })
  assert.equal(lab.run(id, 2), { status: 'done', text: 'run 2' })
  assert.equal(lab.ran, ['1.1', '1.2'])
})

sessions('sequences of one session may arrive in any order', () => {
  const lab = new Lab()
  const id = lab.open()
  for (const sequence of [5, 3, 4, 1, 2, 3, 5]) assert.is(lab.run(id, sequence).status, 'done')
  assert.equal(lab.ran, ['1.5', '1.3', '1.4', '1.1', '1.2'])
})

sessions('below the floor nothing runs any more', () => {
  const lab = new Lab()
  const id = lab.open()
  lab.run(id, 1)
  lab.run(id, 2)
  lab.run(id, 4, 3)
  assert.equal(lab.run(id, 1), { status: 'forgotten', text: '' })
  assert.equal(lab.run(id, 2), { status: 'forgotten', text: '' })
  assert.is(lab.run(id, 3).status, 'done', 'at the floor it still runs')
  assert.is(lab.run(id, 4).text, 'run 3')
  assert.is(lab.ran.length, 4)
})

sessions('the floor never goes back, and never past the operation that raises it', () => {
  const lab = new Lab()
  const id = lab.open()
  lab.run(id, 10, 8)
  lab.run(id, 11, 2)
  assert.is(lab.run(id, 7).status, 'forgotten')
  assert.is(lab.run(id, 12, 1_000_000).status, 'done')
  assert.is(lab.run(id, 12).status, 'done')
  assert.is(lab.run(id, 13).status, 'done')
})

sessions('an unknown session runs nothing and is not made by asking', () => {
  const lab = new Lab()
  assert.equal(lab.run(99, 1), { status: 'expired', text: '' })
  const id = lab.open()
  lab.run(id, 1)
  lab.close(id)
  assert.equal(lab.run(id, 1), { status: 'expired', text: '' })
  lab.close(id)
  assert.is(lab.sessions.count, 0)
  assert.is(lab.ran.length, 1)
})

sessions(
  'a command with a wrong key changes nothing, and its answer is that of an unknown session',
  () => {
    const lab = new Lab()
    const id = lab.open()
    lab.run(id, 1)
    const before = lab.sessions.hash()
    const pieces = JSON.stringify([...lab.sessions.pieces()])
    for (const sequence of [0, 1, 2, 99]) {
      const answer = lab.run(id, sequence, sequence, OTHER_KEY)
      assert.equal(answer, lab.run(id + 100, sequence, sequence, OTHER_KEY))
      assert.equal(answer, { status: 'expired', text: '' })
    }
    assert.is(lab.close(id, OTHER_KEY), lab.close(id + 100, OTHER_KEY))
    assert.is(lab.sessions.hash(), before)
    assert.is(JSON.stringify([...lab.sessions.pieces()]), pieces)
    assert.is(lab.run(id, 2).text, 'run 2')
  },
)

sessions('a guessed id does not keep a session alive', () => {
  const lab = new Lab()
  const first = lab.open()
  for (let i = 1; i < SESSIONS_MAX; i++) lab.open()
  lab.run(first, 1, 1, OTHER_KEY)
  lab.open()
  assert.is(lab.run(first, 1).status, 'expired')
})

sessions('the least recently used sessions of a caller give way, and only those', () => {
  const lab = new Lab()
  const first = lab.open()
  const second = lab.open()
  for (let i = 2; i < SESSIONS_MAX; i++) lab.open()
  lab.run(first, 1)
  assert.is(lab.sessions.count, SESSIONS_MAX)
  lab.open()
  assert.is(lab.sessions.count, SESSIONS_MAX - SESSIONS_GIVEN_UP + 1)
  assert.is(lab.run(second, 1).status, 'expired')
  assert.is(lab.run(first, 1).text, 'run 1')
  assert.is(lab.run(second + SESSIONS_GIVEN_UP - 1, 1).status, 'expired')
  assert.is(lab.run(second + SESSIONS_GIVEN_UP, 1).status, 'done')
})

sessions('1,000 connections of one address push out no other client', () => {
  const lab = new Lab()
  const others = Array.from({ length: 100 }, (_, i) => lab.open(1 + i, 1))
  const neighbour = lab.open(999, 1)
  for (let i = 0; i < 2 * SESSIONS_MAX; i++) lab.run(lab.open(999, 2 + (i % 1000)), 1)
  for (const id of others) assert.is(lab.run(id, 1).status, 'done')
  assert.is(lab.run(neighbour, 1).status, 'done', 'nor a client at the same address')
})

sessions('whatever callers open, those that have more give way to those that have fewer', () => {
  const random = new Random(5)
  for (let round = 0; round < FULL_TABLES; round++) {
    const lab = new Lab()
    const opened = Array.from({ length: SESSIONS_MAX }, () => {
      const address = 1 + Math.floor(random.below(900) ** 2 / 20_000)
      const connection = address * 1000 + Math.floor(random.below(400) ** 2 / 3000)
      return { id: lab.open(address, connection), address, connection }
    })
    const before = new Sessions(lab.sessions)
    lab.open(1, 1)
    const restorer = Sessions.restorer()
    for (const piece of before.pieces()) restorer.write(piece.slice())
    const restored = restorer.finish()
    const opening = { sessionKey: SESSION_KEY, firstOutstanding: 0, operation: NOTHING }
    const last = { kind: 'openSession', session: 1, sequence: 1, ...opening } as const
    restored.apply(last, () => NOTHING)
    assert.is(restored.hash(), lab.sessions.hash(), 'a restored member chooses the same')
    const stays = ({ id }: { id: number }): boolean => lab.run(id, 1).status === 'done'
    const kept = opened.filter(stays)
    const lost = opened.filter((one) => !stays(one))
    assert.is(lost.length, SESSIONS_GIVEN_UP)
    const addresses = countsOf(kept.map(({ address }) => address))
    const connections = countsOf(kept.map(({ connection }) => connection))
    const mostOfAddress = Math.max(...addresses.values())
    for (const { id, address, connection } of lost) {
      assert.ok((addresses.get(address) ?? 0) >= mostOfAddress - 1, 'another address has more')
      const own = connections.get(connection) ?? 0
      for (const one of kept) {
        if (one.address !== address) continue
        const others = connections.get(one.connection) ?? 0
        if (own < others - 1) assert.unreachable('another connection has more')
        if (one.connection === connection && one.id < id) assert.unreachable('an older one stays')
      }
    }
  }
})

function countsOf(groups: readonly number[]): Map<number, number> {
  const counts = new Map<number, number>()
  for (const group of groups) counts.set(group, (counts.get(group) ?? 0) + 1)
  return counts
}

sessions('replies are bounded: the oldest is forgotten, and does not run again', () => {
  const lab = new Lab()
  const id = lab.open()
  for (let sequence = 1; sequence <= REPLIES_MAX; sequence++) lab.run(id, sequence)
  assert.is(lab.run(id, 1).text, 'run 1')
  lab.run(id, REPLIES_MAX + 1)
  assert.is(lab.run(id, 1).status, 'forgotten')
  assert.is(lab.run(id, 2).text, 'run 2')
  assert.is(lab.ran.length, REPLIES_MAX + 1)
})

/** A random but legal client life: opens, writes, repeats, floors that rise, closes. */
function live(lab: Lab, seed: number, steps: number): void {
  const random = new Random(seed)
  const open: { id: number; next: number; floor: number }[] = []
  for (let step = 0; step < steps; step++) {
    const one = open[random.below(open.length || 1)]
    const dice = random.below(20)
    if (one === undefined || dice === 0) open.push({ id: lab.open(), next: 1, floor: 1 })
    else if (dice === 1) {
      lab.close(one.id)
      open.splice(open.indexOf(one), 1)
    } else if (dice < 6)
      lab.run(one.id, one.floor + random.below(one.next - one.floor + 1), one.floor)
    else {
      one.floor += random.below(one.next - one.floor + 1)
      lab.run(one.id, one.next++, one.floor)
    }
  }
}

sessions('the same commands give the same hash; any one more gives another', () => {
  for (let seed = 1; seed <= 20; seed++) {
    const a = new Lab()
    const b = new Lab()
    live(a, seed, 300)
    live(b, seed, 300)
    assert.is(a.sessions.hash(), b.sessions.hash())
    assert.equal(a.ran, b.ran)
    const before = a.sessions.hash()
    const id = a.open()
    const opened = a.sessions.hash()
    a.run(id, 1)
    const written = a.sessions.hash()
    a.run(id, 1)
    assert.is(a.sessions.hash(), written, 'a repeat changes nothing')
    a.run(id, 2, 2)
    assert.is(new Set([before, opened, written, a.sessions.hash()]).size, 4)
    a.close(id)
    b.close(b.open())
    assert.is(a.sessions.hash(), b.sessions.hash(), 'what is gone leaves no trace but its id')
  }
})

sessions('equal contents have equal hashes, whatever way led there', () => {
  const a = new Lab()
  const b = new Lab()
  for (const lab of [a, b]) {
    lab.open()
    lab.open()
  }
  // The machine's replies are numbered, so the same reply must come to the same operation: floors
  // hide the difference.
  a.run(1, 1)
  a.run(2, 1)
  b.run(2, 1)
  b.run(1, 1)
  assert.is.not(a.sessions.hash(), b.sessions.hash())
  for (const lab of [a, b]) {
    lab.run(1, 2, 2)
    lab.run(2, 2, 2)
  }
  assert.is(a.sessions.hash(), b.sessions.hash())
  a.close(1)
  assert.is.not(a.sessions.hash(), b.sessions.hash())
  b.close(1)
  assert.is(a.sessions.hash(), b.sessions.hash())
})

sessions('nothing runs twice in any legal life, however often it is repeated', () => {
  for (let seed = 1; seed <= 50; seed++) {
    const lab = new Lab()
    live(lab, seed, 500)
    assert.is(new Set(lab.ran).size, lab.ran.length)
  }
})

sessions('replies of all sessions together have a limit, and those with the most give way', () => {
  const lab = new Lab()
  const modest = lab.open()
  lab.run(modest, 1)
  const greedy = Array.from({ length: 5 }, () => lab.open())
  lab.sessions.limit(20_000)
  for (let sequence = 1; sequence <= 1000; sequence++) {
    for (const session of greedy) lab.run(session, sequence, 0)
    assert.ok(lab.sessions.replyBytes <= 20_000)
  }
  const ran = lab.ran.length
  assert.equal(lab.run(modest, 1), { status: 'done', text: 'run 1' })
  assert.is(lab.run(greedy[0] as number, 1).status, 'forgotten')
  assert.is(lab.run(greedy[0] as number, 1000).status, 'done')
  assert.is(lab.ran.length, ran, 'nothing runs again')
  for (const session of [modest, ...greedy]) lab.close(session)
  assert.is(lab.sessions.replyBytes, 0)
})

sessions('members that were restored forget the same replies as those that were not', () => {
  const one = new Lab()
  const ids = Array.from({ length: 8 }, () => one.open())
  one.sessions.limit(10_000)
  const random = new Random(3)
  for (let step = 0; step < 300; step++) one.run(ids[random.below(8)] as number, step + 1, 0)
  const restorer = Sessions.restorer()
  for (const piece of one.sessions.pieces()) restorer.write(piece.slice())
  const other = restorer.finish()
  other.limit(10_000)
  const clone = new Sessions(one.sessions)
  for (let step = 300; step < 2000; step++) {
    const session = ids[random.below(8)] as number
    const numbers = { session, sessionKey: SESSION_KEY, sequence: step + 1, firstOutstanding: 0 }
    const command = { kind: 'operation', ...numbers, operation: bytesOf('x') } as const
    for (const sessions of [one.sessions, other, clone]) sessions.apply(command, () => NOTHING)
    assert.is(other.hash(), one.sessions.hash())
    assert.is(clone.hash(), one.sessions.hash())
  }
  assert.is(other.replyBytes, one.sessions.replyBytes)
})

sessions.run()
