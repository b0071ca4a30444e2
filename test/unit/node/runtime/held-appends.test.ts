/** Which Appends wait for the next ones, and what ends their wait. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { PeerFrame } from '../../../../node/frames.ts'
import { HELD_BYTES_MAX, HeldAppends, HOLD_MS } from '../../../../node/runtime/held-appends.ts'

/** Four of them fill an Append that may wait. */
const payload = new Uint8Array(HELD_BYTES_MAX / 4)

/**
 * `e34`: an Append with the entries 3 and 4. `n3`: the notice of the commit of 3. `h3`: a heartbeat
 * of read round 3. The suffix `'` means the next term, and `!` that all is committed.
 */
function frameOf(word: string): PeerFrame {
  if (word === 'other') return { type: 'forwardReply', replies: [] }
  const indexes = (word.match(/\d/g) ?? []).map(Number)
  const last = Math.max(...indexes)
  const term = word.endsWith("'") ? 2 : 1
  if (word[0] === 'h') {
    return { type: 'raft', message: { type: 'heartbeat', term, commit: 0, readRound: last } }
  }
  const all = indexes.map((index) => ({ term, index, kind: 'noop' as const, payload }))
  const [entries, commit] =
    word[0] === 'e' ? [all, word.endsWith('!') ? last : last - 1] : [[], last]
  const message = { term, prevIndex: last - entries.length, prevTerm: 1, entries, commit }
  return { type: 'raft', message: { type: 'append', ...message } }
}

/**
 * `a+b` are sent together. `pause` lets one wait pass, and a digit that many quarters of one. The
 * follower is spare from `spare` to `needed`.
 */
function sentOf(script: string): PeerFrame[] {
  const sent: PeerFrame[] = []
  const timers = new Map<() => void, number>()
  let nowMs = 0
  let isSpare = false
  const wakeIn = (ms: number, run: () => void) => {
    timers.set(run, nowMs + ms)
    return () => void timers.delete(run)
  }
  const held = new HeldAppends({ nowMs: () => nowMs, wakeIn }, (frames) => sent.push(...frames))
  for (const step of script.split(' ')) {
    if (step === 'pause') nowMs += HOLD_MS
    else if (/^\d$/.test(step)) nowMs += (Number(step) * HOLD_MS) / 4
    else if (step === 'spare' || step === 'needed') isSpare = step === 'spare'
    else if (step === 'drop') held.drop()
    else held.send(step.split('+').map(frameOf), isSpare)
    for (const [run, dueMs] of timers) if (dueMs <= nowMs && timers.delete(run)) run()
  }
  return sent
}

const CASES = [
  ['on a quiet link no notice waits', 'e1 n1 pause e2 n2', 'e1 n1 e2 n2'],
  ['not even for a spare follower', 'e1 spare n1', 'e1 n1'],
  ['on a busy link the next entries replace it', 'e1 n1 e2 n2 e3 n3 e4 pause', 'e1 n1 e2 e3 e4'],
  ['the last notice leaves after its wait', 'e1 n1 e2 n2 pause pause', 'e1 n1 e2 n2'],
  ['then the link is quiet again', 'e1 n1 e2 n2 pause e3 n3', 'e1 n1 e2 n2 e3 n3'],
  ['after a write that was read back, the next notice waits', 'e1 n1 h1 8 e2 n2', 'e1 n1 h1 e2'],
  ['until the next read', 'e1 n1 h1 8 e2 n2 h2', 'e1 n1 h1 e2 n2 h2'],
  ['but only once without a read', 'e1 n1 h1 8 e2 n2 8 e3 n3', 'e1 n1 h1 e2 n2 e3 n3'],
  ['and not after a late heartbeat', 'e1 n1 8 h1 e2 n2', 'e1 n1 h1 e2 n2'],
  ['nor if writes are rare', 'e1 n1 h1 9 9 9 9 9 e2 n2', 'e1 n1 h1 e2 n2'],
  ['it leaves before another frame', 'e1 n1 e2 n2 other', 'e1 n1 e2 n2 other'],
  ['it does not wait beside another frame', 'e1 n1 e2 n2+other', 'e1 n1 e2 n2 other'],
  ['notices cannot hold each other back', 'e1 n1 e2 n2 n2', 'e1 n1 e2 n2'],
  ['an Append of another term does not replace it', "e1 n1 e2 n2 e3'", "e1 n1 e2 n2 e3'"],
  ['nor does one from another index', 'e1 n1 e2 n2 e1', 'e1 n1 e2 n2 e1'],
  ['a spare follower gets its entries together', 'spare e1 e2 n2 e3 n3 e4 pause', 'e1 e234'],
  ['but rare ones at once', 'spare e1 pause e2', 'e1 e2'],
  ['they leave after one wait when commits stop', 'spare e1 e2 2 e3 2 e4', 'e1 e23'],
  [
    'and after three while commits go on',
    'spare e1 e2 3 e3 1 2 e4 1 n4 1 1 e5 2 n5 1',
    'e1 e2345!',
  ],
  ['they leave when the follower is needed', 'spare e1 e2 needed e3', 'e1 e23'],
  ['and before another frame', 'spare e1 e2 e3 other', 'e1 e23 other'],
  ['and when they are large', 'spare e1 e2 e3 e4 e5 e6', 'e1 e2345 e6'],
  ['nothing is left for the next link', 'spare e1 e2 drop pause other', 'e1 other'],
  ['a spare follower gets the newest heartbeat', 'spare h1 h2 h3 pause', 'h1 h3'],
  ['within one wait, while rounds go on', 'spare h1 h2 3 h3 1 h4', 'h1 h3'],
  ['but rare heartbeats at once', 'spare h1 pause h2', 'h1 h2'],
  ['a follower that is needed gets each', 'spare h1 h2 needed h3 h4', 'h1 h3 h4'],
  ['a heartbeat leaves before another frame', 'spare h1 h2 other', 'h1 h2 other'],
  ['and is not left for the next link', 'spare h1 h2 drop pause', 'h1'],
  [
    'writes that are read back wait for a spare follower',
    'spare e1 n1 h1 8 e2 n2 h2 9',
    'e1 n1 h1',
  ],
  ['for three waits at most', 'spare e1 n1 h1 8 e2 n2 h2 8 e3 4', 'e1 n1 h1 e23 h2'],
  ['or until it is needed', 'spare e1 n1 h1 8 e2 n2 h2 8 needed e3', 'e1 n1 h1 e23 h2'],
  ['or for a read without a write', 'spare e1 n1 h1 8 e2 n2 h2 5 h3', 'e1 n1 h1 e2! h3'],
  ['the follower that has committed confirms', 'e1 n1 h1 e2 n2 spare h2', 'e1 n1 h1 e2 n2 h2'],
] as const

for (const [name, script, expected] of CASES) {
  test(name, () => assert.equal(sentOf(script), expected.split(' ').map(frameOf)))
}

test.run()
