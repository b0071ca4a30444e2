/**
 * A defined machine at feature level 1, and across the rise to 2. test/fixtures/bank-0.1.0.json is
 * a log with the outcomes, hashes and snapshot that the released 0.1.0 made of it, under both kinds
 * of NODE_ENV.
 */
import { readFileSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { decodeAsciiJson, encodeAsciiJson } from '../../../../base/pure/ascii-json.ts'
import { defineMachine } from '../../../../node/machines/define-machine.ts'
import type { Entry } from '../../../../node/raft/types.ts'
import { AppliedState } from '../../../../node/state/applied-state.ts'
import { encodeCommandBatch } from '../../../../node/state/command-batch.ts'
import type { MachineDefinition } from '../../../../node/state/defined/defined-machine.ts'
import { encodeCall, readResult } from '../../../../protocol/calls.ts'
import { decodeOutcome, encodeCommand, SESSION_KEY_BYTES } from '../../../../protocol/protocol.ts'

type Env = 'development' | 'production'
type Written = Record<Env, { readonly steps: string[]; readonly snapshot: string[] }> & {
  readonly entries: { readonly kind: Entry['kind']; readonly payload: string }[]
}

const FIXTURES = new URL('../../../fixtures/', import.meta.url)
const written = JSON.parse(readFileSync(new URL('bank-0.1.0.json', FIXTURES), 'utf8')) as Written
const bank: MachineDefinition<unknown> = (await import(`${FIXTURES}bank-machine.js`)).default

const bytesOf = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, 'base64'))
const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64')
const options = () => ({ machine: defineMachine(bank)(), hashEveryEntries: 2, hashesKept: 8 })
const snapshotOf = (state: AppliedState): string[] => Array.from(state.capture().pieces(), textOf)

function append(state: AppliedState, kind: Entry['kind'], payload: Uint8Array) {
  return state.apply({ term: 1, index: state.index + 1, kind, payload })
}

function replayed(env: Env): { state: AppliedState; steps: string[] } {
  process.env.NODE_ENV = env
  const state = new AppliedState(options())
  const steps = written.entries.map(({ kind, payload }) => {
    return `${append(state, kind, bytesOf(payload)).map(textOf)} ${state.hash()}`
  })
  return { state, steps }
}

function restored(snapshot: readonly string[]): AppliedState {
  const restorer = AppliedState.restorer(options())
  for (const piece of snapshot) restorer.write(bytesOf(piece))
  return restorer.finish()
}

function raiseLevel(state: AppliedState): void {
  const record = decodeAsciiJson(bytesOf(written.entries[0]?.payload ?? '')) as object
  append(state, 'configuration', encodeAsciiJson({ ...record, featureLevel: 2 }))
}

function call(state: AppliedState, name: string, ...args: unknown[]): unknown {
  const sessionKey = new Uint8Array(SESSION_KEY_BYTES).fill(1)
  const numbers = { session: 1, sequence: state.index, firstOutstanding: state.index }
  const operation = encodeCall(name, args)
  const command = encodeCommand({ kind: 'operation', sessionKey, ...numbers, operation })
  const [outcome = new Uint8Array()] = append(state, 'command', encodeCommandBatch([command]))
  return readResult(decodeOutcome(outcome).body)
}

function cashIn(state: AppliedState): number {
  const all = readResult(state.query(encodeCall('all', []))) as { account: { cash: number } }
  return all.account.cash
}

const levels = suite('a defined machine and the feature level')

for (const env of ['development', 'production'] as const) {
  levels(`level 1 gives the outcomes, hashes and snapshot of 0.1.0 in ${env}`, () => {
    const { state, steps } = replayed(env)
    assert.equal(steps, written[env].steps)
    assert.equal(snapshotOf(state), written[env].snapshot)
    assert.equal(snapshotOf(restored(written[env].snapshot)), written[env].snapshot)
  })

  levels(`the corrections begin at the entry that raises the level, in ${env}`, () => {
    const states = [replayed(env).state, restored(written[env].snapshot)]
    for (const state of states) {
      assert.equal([call(state, 'pay'), cashIn(state)], [90, 100])
      raiseLevel(state)
    }
    states.push(...states.map((state) => restored(snapshotOf(state))))
    for (const state of states) {
      assert.equal([call(state, 'pay'), cashIn(state)], [90, 90])
      assert.throws(() => call(state, 'book', 'A1'), /named property of an array/)
    }
    assert.is(new Set(states.map((state) => `${snapshotOf(state)}`)).size, 1)
  })
}

levels.run()
