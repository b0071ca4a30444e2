// long
/** Links of the simulator's page, the runs that they make, and the checks that judge those runs. */
import * as fc from 'fast-check'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { UsageError } from '../../../../base/command-error.ts'
import { Dice } from '../../../../node/testing/dice.ts'
import {
  type CounterCall,
  CounterHistory,
} from '../../../../node/testing/scenario/counter-history.ts'
import { FAULTS, type Verb } from '../../../../node/testing/scenario/faults.ts'
import { Playback } from '../../../../node/testing/scenario/playback.ts'
import { Safety, type Sight } from '../../../../node/testing/scenario/safety.ts'
import {
  formatScenario,
  PLAIN,
  parseScenario,
  RUN_MS_MAX,
} from '../../../../node/testing/scenario/scenario.ts'
import type { Stage } from '../../../../node/testing/scenario/stage.ts'
import { STORIES } from '../../../../node/testing/scenario/stories.ts'
import { read } from '../../../tidy/source.ts'

const VERBS = Object.keys(FAULTS) as Verb[]
const TARGETS = ['leader', 'follower', 'all', 'n1', 'n2', 'n3', 'n6']

function played(link: string): Stage {
  const playback = new Playback(parseScenario(link))
  playback.runToEnd()
  return playback.stage
}

function journalOf(link: string): string {
  return played(link)
    .journal.lines.map(({ text }) => text)
    .join('\n')
}

const links = suite('links')

links('a scenario comes back from its link', async () => {
  const atMs = fc.nat(RUN_MS_MAX)
  const action = fc.record(
    { verb: fc.constantFrom(...VERBS), target: fc.constantFrom(...TARGETS), atMs },
    { noNullPrototype: true },
  )
  await fc.assert(
    fc.property(fc.array(action), atMs, (actions, atMs) => {
      const scenario = {
        ...PLAIN,
        nodes: 3,
        atMs,
        actions: actions.toSorted((a, b) => a.atMs - b.atMs),
      }
      assert.equal(parseScenario(`file:///page.html#${formatScenario(scenario)}`), scenario)
    }),
  )
})

links('a link that is malformed or too large is refused', () => {
  const malformed = [
    'seed=x',
    'cut=leader',
    "cut=';rm@1s",
    'story=constructor',
    '__proto__=n1@1s',
    '%',
  ]
  const tooLarge = ['seed=4294967296', 'nodes=8', 'start=n8@1s', 'at=1h', 'cut=n1@1s&'.repeat(501)]
  for (const link of [...malformed, ...tooLarge]) {
    assert.throws(
      () => parseScenario(link),
      (error: unknown) => error instanceof UsageError,
      link,
    )
  }
})

links('docs/guide/simulator.md names every action and every story', () => {
  const page = read('docs/guide/simulator.md')
  assert.equal(
    [...VERBS, ...Object.keys(STORIES)].filter((name) => !page.includes(`\`${name}\``)),
    [],
  )
})

const runs = suite('runs')

runs('an action that is added on the way makes the run of its link', () => {
  const live = new Playback(PLAIN)
  live.runTo(499)
  live.plan([{ verb: 'cut', target: 'leader', atMs: 500 }])
  live.runToEnd()
  assert.is(live.stage.fingerprint(), played('cut=leader@500ms').fingerprint())
  assert.is.not(live.stage.fingerprint(), played('kill=leader@500ms').fingerprint())
})

runs('a wiped node comes back as a new member', () => {
  assert.match(journalOf('nodes=3&wipe=follower@0s&heal=all@3s'), /lost its disk: member 4 votes/)
})

runs('an action ends a story', () => {
  const journal = journalOf('story=figure-8&heal=all@300ms')
  assert.equal(journal.match(/^\(.\)/gm), ['(a)'])
})

runs('after random faults and a repair the clients get answers again, all of them right', () => {
  const verbs = VERBS.filter((verb) => verb !== 'stale' && verb !== 'wipe')
  for (let seed = 1; seed <= 3; seed++) {
    const dice = new Dice(seed)
    const faults = Array.from(
      { length: 20 },
      () => `${dice.pick(verbs)}=${dice.pick(TARGETS)}@${dice.below(8000)}`,
    )
    const repairs = ['heal', 'fast', 'thaw', 'start'].map((verb) => `${verb}=all@8s`)
    const link = [`seed=${seed}`, ...faults, ...repairs].join('&')
    const { clients, safety } = played(link)
    assert.equal([clients.history.violation, safety.violation], [null, null], link)
    assert.ok(
      clients.history.calls.some(({ startMs, value }) => startMs > 8000 && value !== null),
      link,
    )
  }
})

const checks = suite('checks')

/** Tries every order. A call without an answer may be left out. */
function hasOrder(calls: readonly CounterCall[], counter = 0): boolean {
  const answered = calls.filter(({ value }) => value !== null)
  if (answered.length === 0) return true
  return calls.some((call) => {
    const next = counter + (call.kind === 'add' ? 1 : 0)
    if ((call.value ?? next) !== next || answered.some(({ endMs }) => Number(endMs) < call.startMs))
      return false
    return hasOrder(
      calls.filter((other) => other !== call),
      next,
    )
  })
}

checks('the check of the history agrees with a search through all orders', () => {
  const dice = new Dice(1)
  let right = 0
  for (let round = 0; round < 10_000; round++) {
    const history = new CounterHistory()
    for (let nowMs = 0; nowMs < 9; nowMs++) {
      const open = history.calls.filter(({ endMs }) => endMs === null)
      if (dice.below(3) >= open.length)
        history.begin({ client: 0, kind: dice.pick(['add', 'add', 'read']), startMs: nowMs })
      else
        history.end(dice.pick(open), { endMs: nowMs, value: dice.pick([null, 0, 1, 1, 2, 2, 3]) })
    }
    assert.is(history.violation === null, hasOrder(history.calls), JSON.stringify(history.calls))
    if (history.violation === null) right++
  }
  assert.ok(right > 300 && right < 9700, `${right} histories are right`)
})

checks('the check of the nodes finds each broken property', () => {
  const entryOf = (byte: number) => () =>
    ({ term: 1, index: 1, kind: 'command', payload: Uint8Array.of(byte) }) as const
  const n1: Sight = {
    name: 'n1',
    role: 'leader',
    term: 1,
    baseIndex: 0,
    commitIndex: 1,
    entryAt: entryOf(1),
  }
  const verdict = (n2: Partial<Sight>): string | null => {
    const safety = new Safety()
    safety.check(n1)
    safety.check({ ...n1, name: 'n2', ...n2 })
    return safety.violation
  }
  assert.is(verdict({ term: 2 }), null)
  assert.is(verdict({}), 'term 1 has two leaders')
  assert.is(verdict({ role: 'follower', entryAt: entryOf(2) }), 'n2 committed another entry 1')
  assert.is(verdict({ term: 2, entryAt: () => null }), 'n2 leads without the committed entry 1')
})

links.run()
runs.run()
checks.run()
