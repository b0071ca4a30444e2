/**
 * State machines from plain functions: equal on all members, whatever the functions do and clients
 * send.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { defineMachine } from '../../../../node/machines/define-machine.ts'
import type { StateMachine } from '../../../../node/state/machine.ts'
import { SimulatedCluster } from '../../../../node/testing/testing.ts'
import { encodeCall, readResult } from '../../../../protocol/calls.ts'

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

/** Returns the machine as another member would have it after a restart. */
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
    const one = machine
    const other = restored(machine)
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
  const one = making()
  const other = making()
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

type Loose = Record<string, Record<string, unknown> & unknown[]>

/** The result of one command, and the state after it as JSON. */
function after<S>(initial: S, command: (state: S) => unknown): [unknown, string] {
  const machine = defineMachine({ initial, commands: { command } })()
  const result = call(machine, 'command')
  return [result, Buffer.concat([...restored(machine).pieces()]).toString()]
}

defined('a change counts when the changed object is also nested in a new one', () => {
  const initial = { account: { cash: 100 }, log: [] as { from: { cash: number } }[] }
  const machine = defineMachine({
    initial,
    commands: {
      pay(s) {
        s.account.cash -= 10
        s.log.push({ from: s.account })
        return s.account.cash
      },
    },
    queries: { all: (s) => s },
  })()
  assert.equal([call(machine, 'pay'), call(machine, 'pay')], [90, 80])
  assert.equal(outcome(machine.query(encodeCall('all', []))), {
    account: { cash: 80 },
    log: [{ from: { cash: 90 } }, { from: { cash: 80 } }],
  })
})

defined('a key that is deleted and set again comes last, unless the command fails', () => {
  const again = (s: Record<string, number>): void => {
    delete s.a
    s.a = 1
  }
  assert.is(after({ a: 1, b: 2 }, again)[1], '{"b":2,"a":1}')
  const failing = (s: Record<string, number>): void => {
    again(s)
    s.c = Number.NaN
  }
  assert.is(after({ a: 1, b: 2 }, failing)[1], '{"a":1,"b":2}')
})

defined('what JSON would lose is refused with its path', () => {
  const cases: [string, (s: Loose) => unknown][] = [
    ['state.a.A1 would be a named property', (s) => Object.assign(s.a ?? [], { A1: true })],
    ['state.a.1x would be a named property', (s) => Object.assign(s.a ?? [], { '1x': true })],
    ['state.a.-1 would be a named property', (s) => Object.assign(s.a ?? [], { '-1': true })],
    ['state.b.A1 would be a named', (s) => Object.assign(s, { b: Object.assign([], { A1: 1 }) })],
    ['state.a.1 would be a hole', (s) => Object.assign(s.a ?? [], { 4000000000: 1 }).length],
    ['state.a.0 would be a hole', (s) => delete s.a?.[0]],
    ['state would be an object with a symbol', (s) => Object.assign(s, { [Symbol()]: 1 })],
    ['state.b would be an object with a symbol', (s) => Reflect.set(s, 'b', { [Symbol()]: 1 })],
    ['state.b would be a function', (s) => Reflect.set(s, 'b', () => 1)],
    ['state.b would be a property with', (s) => Object.defineProperty(s, 'b', { get: () => 1 })],
    ['state.a would be frozen', (s) => Object.freeze(s.a)],
    ['a state has at most 64 levels', (s) => s.a?.push(s)],
    ['the function threw a value that is no Error', () => raise(Object.create(null))],
  ]
  for (const [reason, command] of cases) {
    const [result, state] = after({ a: [0] } as unknown as Loose, command)
    assert.match(`${result}`, `failed: ${reason}`)
    assert.is(state, '{"a":[0]}', reason)
  }
})

function raise(value: unknown): never {
  throw value
}

defined('a value that moves down must fit the depth with all that it holds', () => {
  const deep = JSON.parse(`${'['.repeat(64)}${']'.repeat(64)}`)
  assert.is(after({ deep }, (s) => Reflect.set(s, 'beside', s.deep))[0], true)
  const [result] = after({ deep }, (s) => Reflect.set(s, 'deep', [s.deep]))
  assert.match(`${result}`, 'at most 64 levels')
})

defined('the state may be an array or a primitive; a new array may have holes', () => {
  assert.equal(
    after<unknown[]>([1], (s) => s.push(new Array(2))),
    [2, '[1,[null,null]]'],
  )
  assert.equal(
    after(7, (s) => s + 1),
    [8, '7'],
  )
})

defined('"__proto__" is a key like any other, and reaches no prototype', () => {
  const name = '__proto__'
  const [, state] = after<Record<string, Record<string, number>>>({}, (s) => {
    s[name] ??= {}
    s[name].cash = 1
  })
  assert.is(state, '{"__proto__":{"cash":1}}')
  assert.not('cash' in {})
})

defined('a reference that outlives its call cannot change the state', () => {
  const made = { n: 1 }
  let kept: number[] = []
  const machine = defineMachine({
    initial: { list: [] as number[], made: { n: 0 } },
    commands: {
      keep(s) {
        kept = s.list
        s.made = made
      },
      use: () => kept.push(1),
    },
    queries: { all: (s) => s },
  })()
  call(machine, 'keep')
  made.n = 2
  assert.match(`${call(machine, 'use')}`, 'kept from an earlier call')
  assert.equal(outcome(machine.query(encodeCall('all', []))), { list: [], made: { n: 1 } })
})

defined('a query that scans sees each change, and cannot write', () => {
  const machine = defineMachine({
    initial: Array.from({ length: 100 }, () => ({ inner: { n: 1 } })),
    commands: { add: (s, at: number) => Object.assign(s[at]?.inner ?? {}, { n: 2 }) },
    queries: {
      sum: (s) => s.reduce((sum, { inner }) => sum + inner.n, 0),
      write: (s, at: number) => Object.assign([...s][at]?.inner ?? {}, { n: 0 }),
      shift: (s) => s.shift(),
    },
  })()
  const ask = (name: string, ...args: unknown[]) => outcome(machine.query(encodeCall(name, args)))
  assert.is(ask('sum'), 100)
  call(machine, 'add', 99)
  for (const refused of [ask('write', 0), ask('write', 99), ask('shift')]) {
    assert.is(refused, 'failed: the function failed with a TypeError')
  }
  assert.is(ask('sum'), 101)
})

/** How many times `run` multiplies, which is the step of every hash. */
function hashingSteps(run: () => void): number {
  const { imul } = Math
  let steps = 0
  Math.imul = (a, b) => {
    steps++
    return imul(a, b)
  }
  try {
    run()
  } finally {
    Math.imul = imul
  }
  return steps
}

defined('a command and the hash after it cost what was changed, whatever the size', () => {
  const [small = 0, large = 0] = [100, 10_000].map((size) => {
    const list = Array.from({ length: size }, (_, n) => ({ n }))
    const byName = Object.fromEntries(list.map((item) => [`k${item.n}`, item]))
    const change = (s: { list: typeof list; byName: typeof byName }): void => {
      s.byName.new = { n: 1 }
      delete s.byName.k5
      s.list.push({ n: 1 })
      s.list.shift()
    }
    const machine = defineMachine({ initial: { list, byName }, commands: { change } })()
    machine.hash()
    return hashingSteps(() => {
      assert.is(call(machine, 'change'), null)
      machine.hash()
    })
  })
  assert.ok(small > 0 && large <= 2 * small, `${small} and ${large} steps`)
})

defined.run()
