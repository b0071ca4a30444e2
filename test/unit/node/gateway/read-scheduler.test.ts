/**
 * The read budget: limits per event-loop turn, per client and for all clients, and round-robin
 * fairness.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Call } from '../../../../node/gateway/requests/call.ts'
import { type Reader, ReadScheduler } from '../../../../node/gateway/requests/read-scheduler.ts'
import { useTurnClock } from '../../../support/turn-clock.ts'

useTurnClock()

const LIMITS = {
  turnBytesMax: 10_000,
  turnMsMax: 5,
  readerBytesMax: 4000,
  unreadBytesMax: 20_000,
  reserveBytes: 0,
  smallBytesMax: 100,
  waitingBytesMax: 100_000,
  stuckMsMax: 20,
}

const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

/** Clients whose every answer has 3,000 bytes, and that take them only when they are told to. */
class Lab {
  nowMs = 0
  readonly scheduler = new ReadScheduler(LIMITS, () => this.nowMs)
  readonly served: string[] = []
  readonly cutOff: string[] = []

  open(name: string): { readonly reader: Reader; readonly ask: (count: number) => boolean[] } {
    const reader: Reader = this.scheduler.open(() => {
      this.cutOff.push(name)
      reader.end()
    })
    const run = (): number => {
      this.served.push(name)
      reader.sent(3000)
      return 3000
    }
    const ask = (count: number) => Array.from({ length: count }, () => reader.ask(0, run))
    return { reader, ask }
  }
}

const budget = suite('the read budget')

budget(
  'one turn makes only so many bytes of answers, and clients are served round-robin',
  async () => {
    const lab = new Lab()
    const a = lab.open('a')
    const b = lab.open('b')
    const c = lab.open('c')
    a.ask(1)
    for (const one of [a, b, c]) one.ask(2)
    assert.is(lab.served.length, 3)
    await nextTurn()
    assert.is(lab.served.length, 6)
    for (const name of ['a', 'b', 'c'])
      assert.ok(lab.served.filter((one) => one === name).length > 0)
  },
)

budget('a client that takes nothing gets no more, until it does', async () => {
  const lab = new Lab()
  const { reader, ask } = lab.open('a')
  ask(10)
  for (let i = 0; i < 5; i++) await nextTurn()
  assert.is(lab.served.length, 2)
  reader.taken(6000)
  await nextTurn()
  assert.is(lab.served.length, 4)
  reader.end()
  for (let i = 0; i < 5; i++) await nextTurn()
  assert.is(lab.served.length, 4, 'who is gone is not answered')
  assert.is(lab.scheduler.unreadBytes, 0)
})

budget('when all room is taken, those who take nothing are cut off, and others go on', async () => {
  const lab = new Lab()
  for (let i = 0; i < 10; i++) lab.open(`stuck ${i}`).ask(5)
  for (let i = 0; i < 20; i++) await nextTurn()
  assert.ok(lab.scheduler.unreadBytes < LIMITS.unreadBytesMax + 3000)
  const good = lab.open('good')
  good.ask(1)
  await nextTurn()
  assert.not.ok(lab.served.includes('good'))
  lab.nowMs = 1000
  while (!lab.served.includes('good') && lab.nowMs < 10_000) {
    await new Promise((resolve) => setTimeout(resolve, 5))
    lab.nowMs += 5
  }
  assert.ok(lab.served.includes('good'))
  assert.not.ok(lab.cutOff.includes('good'))
  assert.ok(lab.cutOff.length > 0)
})

budget('reads that wait have a limit, and a client that asks for little is not refused', () => {
  const lab = new Lab()
  const greedy = lab.open('greedy')
  const modest = lab.open('modest')
  const taken = greedy.ask(300).filter(Boolean).length
  assert.ok(taken > 50 && taken < 110, `${taken} were taken`)
  assert.equal(modest.ask(5), [true, true, true, true, true])
})

budget('a call gets its answer wherever the time of the turn runs out', async () => {
  // Each reading of the clock takes 1 ms, so these limits end the turn between every pair of
  // readings.
  for (let turnMsMax = 1; turnMsMax <= 6; turnMsMax++) {
    let nowMs = 0
    const reads = new ReadScheduler({ ...LIMITS, turnMsMax }, () => nowMs++)
    const answers = [1, 2, 3, 4, 5, 6].map((answer) =>
      new Call(reads, { cutOff() {} }).whenRoom(
        'read',
        () => answer,
        () => 1,
      ),
    )
    assert.equal(await Promise.all(answers), [1, 2, 3, 4, 5, 6])
  }
})

budget('a read that throws does not keep its turn from ending', async () => {
  const lab = new Lab()
  const call = new Call(lab.scheduler, { cutOff() {} })
  const read = () => JSON.parse('{')
  assert.throws(() => call.whenRoom('read', read, () => 1), /JSON/)
  await nextTurn()
  lab.nowMs += 100
  assert.is(call.reader.isFree, true)
})

budget.run()
