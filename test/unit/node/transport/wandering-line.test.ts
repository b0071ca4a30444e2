/** Backups and streams against a model of a line of 20 Mbit/s whose round trip wanders. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { PROBE_MS, UplinkRate } from '../../../../backup/targets/uplink-pace.ts'
import { Uplink } from '../../../../base/pure/base-delay.ts'
import { Dice } from '../../../../node/testing/dice.ts'
import { SendWindow } from '../../../../node/transport/links/send-window.ts'

const BYTES_PER_MS = 2500
const RUN_MS = 30_000

/** Gives the round trip without any queue. */
type Delay = (nowMs: number, dice: Dice) => number

const STEADY: Delay = (_, dice) => 30 + dice.below(3)
const WANDERING: Record<string, Delay> = {
  'for each packet': (_, dice) => dice.between(30, 110),
  // Packets keep their order, so under load each is about as late as the latest.
  'under load': (nowMs, dice) => (nowMs < 1500 ? 65 : dice.between(95, 110)),
  'and a pause at the start': (nowMs, dice) =>
    nowMs < 1500 ? 60 : nowMs < 1750 ? 200 : dice.between(80, 105),
  'a little above the target': (nowMs, dice) => (nowMs < 1200 ? 42 : dice.between(85, 100)),
  'each second': (nowMs) => 30 + ((Math.floor(nowMs / 1000) ** 2 * 37) % 81),
  'in waves of 3 s': (nowMs) => 70 - 40 * Math.cos((2 * Math.PI * nowMs) / 3000),
  'in waves of 20 s': (nowMs) => 70 - 40 * Math.cos((2 * Math.PI * nowMs) / 20_000),
  'and stays long': (nowMs) => (nowMs < 2000 ? 30 : 110),
}

/** The router's queue. It measures from the start, so the time to find the rate counts. */
class Router {
  queueMs = 0
  share = 0
  meanMs = 0

  take(bytes: number): void {
    this.queueMs += bytes / BYTES_PER_MS
  }

  passOneMs(): void {
    this.share += Math.min(1, this.queueMs) / RUN_MS
    this.queueMs = Math.max(0, this.queueMs - 1)
    this.meanMs += this.queueMs / RUN_MS
  }
}

function backup(delay: Delay): Router {
  const rate = new UplinkRate()
  const router = new Router()
  const dice = new Dice(1)
  for (let nowMs = 0; nowMs < RUN_MS; nowMs++, router.passOneMs()) {
    if (nowMs % PROBE_MS === 0)
      rate.probed(delay(nowMs, dice) + router.queueMs, rate.bytesPerSecond, nowMs)
    router.take(rate.bytesPerSecond / 1000)
  }
  return router
}

/** A further link begins every 5 s. A lost packet holds up all behind it for a round trip. */
function streams(
  delay: Delay,
  { links = 1, lossPpm = 0, mbit = 20, isIdle = (_: number): boolean => false } = {},
): Router {
  const router = new Router()
  const dice = new Dice(1)
  const uplink = new Uplink()
  const all = Array.from({ length: links }, () => ({
    window: new SendWindow(uplink),
    due: [] as number[],
    next: 0,
  }))
  for (const { window } of all) {
    // An idle link measures its round trip too.
    window.pinged(-1, 0)
    window.answered(-1, delay(0, dice))
  }
  for (let nowMs = 1000; nowMs < 1000 + RUN_MS; nowMs++, router.passOneMs()) {
    for (const link of all.slice(0, 1 + Math.floor(nowMs / 5000))) {
      const { window, due } = link
      while ((due[link.next] ?? Number.NaN) <= nowMs) window.answered(link.next++, nowMs)
      if (isIdle(nowMs) && nowMs % 500 === 0) {
        window.pinged(due.length, nowMs)
        due.push(Math.max(due.at(-1) ?? 0, nowMs + router.queueMs + delay(nowMs, dice)))
      }
      while (!isIdle(nowMs) && !window.isFull && window.streamRoom(nowMs) === 'all') {
        const bytes = window.streamPieceBytes(nowMs)
        router.take((bytes * 20) / mbit)
        window.wrote(bytes, true)
        window.pinged(due.length, nowMs)
        const trips = dice.chance(Math.ceil(bytes / 1448) * lossPpm) ? 2 : 1
        due.push(Math.max(due.at(-1) ?? 0, nowMs + trips * (router.queueMs + delay(nowMs, dice))))
      }
    }
  }
  return router
}

const SENDERS = {
  'a backup': backup,
  'a stream': streams,
  'three streams': (delay: Delay) => streams(delay, { links: 3 }),
  'a stream with 0.1 % loss': (delay: Delay) => streams(delay, { lossPpm: 1000 }),
}

for (const [name, send] of Object.entries(SENDERS)) {
  test(`${name}: half of a wandering line, and a short queue on a steady one`, () => {
    const steady = send(STEADY)
    assert.ok(steady.share > 0.8 && steady.meanMs < 40, JSON.stringify(steady))
    for (const [how, delay] of Object.entries(WANDERING)) {
      const seen = send(delay)
      assert.ok(seen.share > 0.5 && seen.meanMs < 150, `${how}: ${JSON.stringify(seen)}`)
    }
    const yielded = send((nowMs) => (nowMs < 3000 ? 30 : 400))
    assert.ok(yielded.share < 0.3, `behind the queue of another program: ${yielded.share}`)
  })
}

test('streams that share a thin line take their own queue for no wandering', () => {
  for (const [links, mbit] of [
    [1, 2],
    [1, 3],
    [2, 4],
    [2, 5],
    [2, 6],
    [3, 8],
    [4, 10],
  ] as const) {
    const { meanMs } = streams(STEADY, { links, mbit })
    assert.ok(meanMs < 50, `${links} links on ${mbit} Mbit/s: ${meanMs} ms`)
  }
})

test('a moment of jitter in one upload leaves no long queue in the next', () => {
  const delay: Delay = (nowMs, dice) => (nowMs > 2000 && nowMs < 6000 ? 100 : STEADY(nowMs, dice))
  const { meanMs } = streams(delay, { isIdle: (nowMs) => nowMs > 6000 && nowMs < 11_000 })
  assert.ok(meanMs < 35, `${meanMs} ms`)
})

test.run()
