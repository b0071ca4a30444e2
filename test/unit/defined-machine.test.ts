/** State machines from plain functions: equal on all members, whatever the functions do and clients send. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { encodeCall, readResult } from '../../client/calls.ts'
import { defineMachine } from '../../node/state/defined-machine.ts'
import type { StateMachine } from '../../node/state/machine.ts'
import { SimulatedCluster } from '../../node/testing/testing.ts'

interface State {
  counts: Record<string, number>
  list: unknown[]
  odd?: unknown
}

const making = defineMachine<State>({
  initial: { counts: {}, list: [] },
  commands: {
    vote(state, name: string, by = 1) {
      state.counts[name] = (state.counts[name] ?? 0) + by
      return state.counts[name]
    },
    push(state, item: unknown) {
      state.list.push(item)
      return state.list
    },
    halfway(state) {
      state.counts.half = 1
      throw new Error('no more')
    },
    broken(state) {
      return (state as unknown as { none: { at: number } }).none.at
    },
    odd(state, what: keyof typeof ODD) {
      state.odd = ODD[what]
    },
    async later(state) {
      await null
      state.counts.later = 1
    },
    deeper(state) {
      let inner: unknown = 0
      for (let at = 0; at < 65; at++) inner = [inner]
      state.odd = inner
    },
    replace(state) {
      state.list = [{ new: true }]
    },
  },
  queries: {
    counts: (state) => state.counts,
    change: (state) => {
      state.counts.query = 1
    },
  },
})

const ODD = {
  nan: Number.NaN,
  date: new Date(0),
  map: new Map(),
  nothing: undefined,
  zero: -0,
  text: 'ä\u2028"\\[',
}

function call(machine: StateMachine, name: string, ...args: unknown[]): unknown {
  return outcome(machine.apply(encodeCall(name, args)))
}

function outcome(bytes: Uint8Array): unknown {
  try {
    return readResult(bytes)
  } catch (error) {
    return `failed: ${(error as Error).message}`
  }
}

/** As another member has it after a restart. */
function restored(machine: StateMachine): StateMachine {
  const restorer = machine.restorer()
  for (const piece of machine.clone().pieces()) restorer.write(piece)
  return restorer.finish()
}

const defined = suite('a machine from plain functions')

defined('commands change the state and return results; queries read', () => {
  const machine = making()
  assert.is(call(machine, 'vote', 'tea'), 1)
  assert.is(call(machine, 'vote', 'tea', 2), 3)
  assert.equal(call(machine, 'push', { a: [1] }), [{ a: [1] }])
  assert.equal(outcome(machine.query(encodeCall('counts', []))), { tea: 3 })
  assert.is(
    outcome(machine.query(encodeCall('change', []))),
    'failed: the function failed with a TypeError',
  )
  assert.equal(outcome(machine.query(encodeCall('counts', []))), { tea: 3 })
})

defined('a command that throws changes nothing, and its reason reads the same everywhere', () => {
  const machine = making()
  const before = machine.hash()
  assert.is(call(machine, 'halfway'), 'failed: no more')
  assert.is(call(machine, 'broken'), 'failed: the function failed with a TypeError')
  assert.is(call(machine, 'later'), 'failed: a function of a state machine cannot wait')
  assert.match(`${call(machine, 'counts')}`, /no function "counts".*`ask` runs queries/)
  assert.match(`${call(machine, 'toString')}`, 'failed: there is no function "toString"')
  assert.throws(() => encodeCall('vote', 'tea' as never), /belong in an array/)
  assert.is(machine.hash(), before)
  for (const name of ['__proto__', 'constructor', 'prototype']) call(machine, 'vote', name)
  assert.is(machine.hash(), restored(machine).hash())
})

defined('the state holds only what comes back from a snapshot', () => {
  const machine = making()
  const refusals = {
    nan: 'failed: state.odd would be NaN, which JSON cannot hold',
    date: 'failed: state.odd would be an object with a class of its own, which JSON cannot hold',
    map: 'failed: state.odd would be an object with a class of its own, which JSON cannot hold',
    nothing: 'failed: state.odd would be undefined, which JSON cannot hold',
  }
  for (const [what, refusal] of Object.entries(refusals))
    assert.is(call(machine, 'odd', what), refusal)
  for (const what of ['zero', 'text']) {
    assert.is(call(machine, 'odd', what), null)
    const [one, other] = [machine, restored(machine)]
    assert.is(one.hash(), other.hash())
    assert.equal(call(one, 'push', 1), call(other, 'push', 1))
    assert.is(one.hash(), other.hash())
  }
})

defined('a clone keeps its state while the machine goes on', () => {
  const machine = making()
  call(machine, 'vote', 'tea')
  const clone = machine.clone()
  const hash = machine.hash()
  call(machine, 'replace')
  call(machine, 'vote', 'tea')
  assert.is(clone.hash(), hash)
  assert.is(restored(clone).hash(), hash)
})

defined('bytes that are no call, and calls as deep as the stack, fail alike', () => {
  const machine = making()
  const deep = `["push",${'['.repeat(100_000)}${']'.repeat(100_000)}]`
  for (const bytes of ['', 'x', '{}', '[]', '[1]', '["vote"', deep]) {
    const reply = machine.apply(new TextEncoder().encode(bytes))
    assert.match(`${outcome(reply)}`, /^failed: there is no/)
  }
  const brackets = '[{'.repeat(1000)
  assert.equal(call(machine, 'push', brackets), [brackets], 'a text may hold as many as it likes')
  assert.match(`${call(machine, 'deeper')}`, /^failed: a state has at most 64 levels/)
})

defined('two machines of one definition share nothing', () => {
  const [one, other] = [making(), making()]
  call(one, 'vote', 'tea')
  assert.equal(outcome(other.query(encodeCall('counts', []))), {})
})

defined('a simulated cluster runs it through a power cut', () => {
  const cluster = new SimulatedCluster({ machine: making, seed: 1 })
  cluster.untilReady()
  cluster.apply(0, encodeCall('vote', ['tea']))
  cluster.powerCut(cluster.leader as number)
  cluster.until(() => cluster.leader !== null)
  const reply = cluster.apply(cluster.leader as number, encodeCall('vote', ['tea']))
  assert.is(outcome(reply), 2)
})

defined.run()
