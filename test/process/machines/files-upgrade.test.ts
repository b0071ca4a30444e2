// timeout: 400 s
// long
/** A file store that the last release wrote is upgraded one machine at a time. */
import { randomBytes } from 'node:crypto'
import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually, Running, temporaryDirectory } from '../../support/process/harness.ts'
import { haveRelease, LAST_RELEASE, releaseExample } from '../../support/release.ts'
import { hashOf, STORE_FOLDER, StoreMachine } from './file-store.ts'

const upgrade = suite('the upgrade of a file store')
upgrade.after(cleanUp)

upgrade('all files stay, and both versions work together', async () => {
  if (!haveRelease(LAST_RELEASE)) return
  const place = temporaryDirectory()
  const home = temporaryDirectory()
  const old = join(releaseExample(LAST_RELEASE, 'files', home), 'files.js')
  // The release's example runs inside its package, and imports a dependency of that.
  symlinkSync('../node_modules/raft-p2p/node_modules', join(home, 'examples/node_modules'))
  const current = join(STORE_FOLDER, 'files.js')
  // With snapshots, a new machine has to read the catalog of an old one whole.
  const options = {
    place,
    expect: 3,
    flags: ['--chunk', '1000'],
    env: { RAFT_P2P_SNAPSHOT_ENTRIES: '10' },
  }
  const machines = ['n1', 'n2', 'n3'].map(
    (name) => new StoreMachine({ ...options, name, program: old }),
  )
  const files = new Map<string, Buffer>()
  const writeAndRead = async (round: string): Promise<void> => {
    for (const [at, machine] of machines.entries()) {
      const body = randomBytes(1250 * at)
      files.set(`${round}/é ${at}`, body)
      await machine.put(`${round}/é ${at}`, body)
    }
    for (const machine of machines) {
      for (const [name, body] of files)
        assert.is(hashOf(await machine.get(name)), hashOf(body), name)
    }
  }
  const renew = async (at: number): Promise<StoreMachine> => {
    await machines[at]?.running.stop()
    machines[at] = new StoreMachine({ ...options, name: `n${at + 1}` })
    await machines[at].url()
    return machines[at]
  }
  const create = async (machine: StoreMachine): Promise<number> =>
    (await machine.ask('PUT', '/once', { 'if-none-match': '*' }, 'once')).status

  await writeAndRead('old')
  const first = await renew(0)
  await writeAndRead('mixed')
  assert.is(await create(first), 201)
  for (const [program, machine] of [
    [old, first],
    [current, machines[1]],
  ] as const) {
    const { port } = new URL(`${await machine?.url()}`)
    for (const args of [['put', old, 'program'], ['ls']]) {
      const running = new Running({ command: [process.execPath, program, ...args, '--port', port] })
      assert.is((await running.ended()).code, 0, running.stderr)
      if (args[0] === 'ls') assert.match(running.stdout, /^old\/é 2\t2500\tn1 n2 n3$/m)
    }
  }

  const stateOf = async (machine: StoreMachine): Promise<string> => {
    const db = await machine.client()
    const { stateHash } = await db.status().finally(() => db.close())
    assert.ok(stateHash)
    return JSON.stringify(stateHash)
  }
  await eventually(
    'one state in both versions',
    async () => new Set(await Promise.all(machines.map(stateOf))).size === 1,
  )

  await renew(1)
  await renew(2)
  await eventually('a conditional write', async () => (await create(first)) === 412)
  await writeAndRead('new')
})

upgrade.run()
