/** Which Appends without entries wait on a link, and what ends their wait. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { WireFrame } from '../../node/transport/codec.ts'
import { CommitNotices, NOTICE_WAIT_MS } from '../../node/transport/commit-notices.ts'

/** `e3`: an Append with entry 3. `n3`: the notice of its commit. A `'` behind them: of the next term. */
function frameOf(word: string): WireFrame {
  if (word === 'other') return { type: 'forwardReply', replies: [] }
  const [index, term] = [Number(word[1]), word.endsWith("'") ? 2 : 1]
  const entry = { term, index, kind: 'noop', payload: new Uint8Array() } as const
  const entries = word[0] === 'e' ? [entry] : []
  const prevIndex = index - entries.length
  const message = { term, prevIndex, prevTerm: 1, entries, commit: prevIndex }
  return { type: 'raft', message: { type: 'append', ...message } }
}

/** `a+b` are sent together. `pause` lets the longest wait pass. */
function sentOf(script: string): WireFrame[] {
  const sent: WireFrame[] = []
  const timers = new Set<() => void>()
  let nowMs = 0
  const later = (_ms: number, run: () => void) => {
    timers.add(run)
    return () => void timers.delete(run)
  }
  const clock = { nowMs: () => nowMs, later }
  const notices = new CommitNotices(clock, (frames) => sent.push(...frames) > 0)
  for (const step of script.split(' ')) {
    if (step === 'pause') {
      nowMs += NOTICE_WAIT_MS
      for (const run of [...timers]) run()
    } else assert.ok(notices.send(step.split('+').map(frameOf)))
  }
  return sent
}

const CASES = [
  ['on a quiet link no notice waits', 'e1 n1 pause e2 n2', 'e1 n1 e2 n2'],
  ['on a busy link the next entries replace it', 'e1 n1 e2 n2 e3 n3 e4 pause', 'e1 n1 e2 e3 e4'],
  ['the last notice leaves after its wait', 'e1 n1 e2 n2 pause pause', 'e1 n1 e2 n2'],
  ['then the link is quiet again', 'e1 n1 e2 n2 pause e3 n3', 'e1 n1 e2 n2 e3 n3'],
  ['it leaves before another frame', 'e1 n1 e2 n2 other', 'e1 n1 e2 n2 other'],
  ['it does not wait beside another frame', 'e1 n1 e2 n2+other', 'e1 n1 e2 n2 other'],
  ['notices cannot hold each other back', 'e1 n1 e2 n2 n2', 'e1 n1 e2 n2'],
  ['an Append of another term does not replace it', "e1 n1 e2 n2 e3'", "e1 n1 e2 n2 e3'"],
  ['nor does one from another index', 'e1 n1 e2 n2 e1', 'e1 n1 e2 n2 e1'],
] as const

for (const [name, script, expected] of CASES) {
  test(name, () => assert.equal(sentOf(script), expected.split(' ').map(frameOf)))
}

test.run()
