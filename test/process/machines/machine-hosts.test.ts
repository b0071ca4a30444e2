// long
/**
 * Members that differ in runtime, NODE_ENV, time zone and locale make the same of each command of
 * `--machine`.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { connect } from '../../../client/node.ts'
import {
  agreed,
  cleanUp,
  DEADLINE_MS,
  eventually,
  NodeProcess,
  ROOT,
  temporaryDirectory,
} from '../../support/process/harness.ts'

const HOSTS = [
  { runtime: 'node', NODE_ENV: 'production', TZ: 'Asia/Kolkata', LC_ALL: 'sv_SE.UTF-8' },
  { runtime: 'bun', NODE_ENV: 'development', TZ: 'America/Los_Angeles', LC_ALL: 'de_DE.UTF-8' },
  { runtime: 'deno', NODE_ENV: '', TZ: 'Pacific/Auckland', LC_ALL: 'tr_TR.UTF-8' },
] as const

const MS = Date.UTC(2030, 0, 31, 20, 45)
const PRINTED = 'Thu Jan 31 2030 20:45:00 GMT+0000 (Coordinated Universal Time)'
const NO_CHANCE = 'refused: a command must get random numbers as an argument: members would differ'
const SEEN = {
  seat: 'refused: state.seats.A1 would be a named property of an array, which JSON cannot hold',
  hours: [20, 4, 0],
  setHours: Date.UTC(2030, 0, 31),
  parts: MS,
  parse: [MS, MS, Date.UTC(2030, 2, 2)],
  written: [MS, MS],
  guess:
    'refused: runtimes read this date differently: write it in ISO 8601, such as 2030-01-31T12:00:00Z',
  print: PRINTED,
  localDate: '1/31/2030, 8:45:00 PM',
  format: '8:45 PM',
  berlin: '21:45:00',
  sort: ['a', 'ä', 'B', 'z'],
  collate: ['a', 'ä', 'B', 'z'],
  number: ['1,234.5', '1,234.5', '1,234'],
  upper: 'I',
  random: NO_CHANCE,
  uuid: NO_CHANCE,
  builtIn: 'function Object() { [native code] }1',
  proto: JSON.parse('{"__proto__":1}'),
  clone: { seats: [] },
  log: null,
}
const FAILURES = {
  missing: 'the function failed with a TypeError',
  base64: 'the function failed with a InvalidCharacterError',
  json: 'the function failed with a SyntaxError',
  date: PRINTED,
}

const test = suite('--machine on different hosts')
test.after.each(cleanUp)

test('every member has the same results and the same hash', async () => {
  const args = ['--machine', `${ROOT}/test/fixtures/host-machine.js`]
  const root = temporaryDirectory()
  const nodes = HOSTS.map(({ runtime, ...env }) => {
    return new NodeProcess({ runtime, args, env: { ...env, RAFT_P2P_DATA_ROOT: root } })
  })
  await agreed(nodes)
  const options = { followLeader: false, timeoutMs: DEADLINE_MS }
  const dbs = await Promise.all(nodes.map(async (node) => connect(await node.url(), options)))
  try {
    for (const name of Object.keys(SEEN)) await dbs[0]?.call('probe', [name])
    for (const [at, db] of dbs.entries()) {
      const { runtime } = HOSTS[at] ?? {}
      assert.equal(await db.ask('seen'), SEEN, runtime)
      assert.is(await db.ask('probe', ['localDate']), SEEN.localDate, runtime)
      assert.type(await db.ask('probe', ['random']), 'number', 'a query may draw one')
      for (const [name, reason] of Object.entries(FAILURES)) {
        assert.is(await db.call(name).catch(({ message }: Error) => message), reason)
        // The hash covers the reply while the session keeps it.
        await eventually(`one hash after ${name}`, async () => {
          return new Set((await agreed(nodes)).map(({ stateHash }) => stateHash?.hash)).size === 1
        })
      }
    }
  } finally {
    await Promise.all(dbs.map((db) => db.close()))
  }
})

test.run()
