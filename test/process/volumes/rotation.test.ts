// timeout: 300 s
// long
/** `token rotate` while `run` is running. */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  cleanUp,
  eventually,
  raft,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { failOver, type Machine, machinesOf, mayMount, primaryOf } from './lab.ts'

const mounted = mayMount() ? test : test.skip
test.after.each(cleanUp)

/** A grace period of one second is over after this time, and so is a lease that is not renewed. */
const AFTERMATH_MS = 5000

async function command({ node }: Machine, words: string): Promise<string> {
  const { code, stdout, stderr } = await raft([
    ...words.split(' '),
    '--data',
    `${node.options.data}`,
  ])
  assert.is(code, 0, stderr)
  return stdout.trim()
}

/** Starts it as on a machine without a data directory, in which it could find new tokens. */
async function startAway(machine: Machine, flags: string[]): Promise<void> {
  const url = (await machine.node.url()).replace('http', 'ws')
  machine.start(['--connect', url, ...flags], ['env', `RAFT_P2P_DATA_ROOT=${temporaryDirectory()}`])
}

for (const [flags, access] of [
  ['--grace 10m', 'open'],
  ['--grace 10m', 'strict'],
  ['--grace 1s', 'strict'],
  ['--revoke', 'open'],
] as const) {
  mounted(
    `beside its node, the program goes on after a rotation with ${flags}, and ${access} access`,
    async () => {
      const machines = await machinesOf(3)
      for (const one of machines) one.start()
      const primary = await primaryOf(machines)
      await command(primary, `config set access=${access} --yes`)
      await primary.sh('head -c 100000 /dev/urandom > first')
      const said = primary.run.stderr
      await command(primary, `token rotate --yes ${flags}`)
      await sleep(AFTERMATH_MS)
      for (const one of machines) assert.is(one.run.exit, null, one.run.tail())
      const hash = await primary.sh('head -c 2000000 /dev/urandom | tee large | md5sum')
      for (const one of machines) assert.is(await one.sh('md5sum < large'), hash)
      assert.is(primary.run.stderr, said)
      for (const { run } of machines) assert.not.match(run.stderr, 'fetched again')
      await failOver(machines)
    },
  )
}

mounted("a user's token outlasts a rotation, and the topic one without --revoke", async () => {
  const machines = await machinesOf(3, 1)
  const [first, second, third] = machines as [Machine, Machine, Machine]
  const token = await command(
    first,
    'user add notes --write volumes/notes/ --write-bucket vol-notes',
  )
  await startAway(first, ['--topic', TOPIC])
  await primaryOf([first])
  for (const one of [second, third]) await startAway(one, ['--token', token])
  await primaryOf(machines)
  await command(first, 'token rotate --yes --grace 1s')
  await sleep(AFTERMATH_MS)
  assert.is(await failOver(machines), first)
  await command(first, 'token rotate --yes --revoke')
  await sleep(AFTERMATH_MS)
  await failOver(machines)
})

for (const credential of ['--token', '--topic']) {
  mounted(`with a revoked ${credential}, run ends and says where to get a token`, async () => {
    const machines = await machinesOf(3, 1)
    const [first, second, third] = machines as [Machine, Machine, Machine]
    const value = credential === '--topic' ? TOPIC : await command(first, 'token --role admin')
    await startAway(first, [`${credential}=${value}`])
    await primaryOf([first])
    await startAway(second, [`${credential}=${value}`])
    third.start()
    await primaryOf(machines)
    await second.sh('echo kept > value')
    await command(first, 'token rotate --yes --revoke')
    for (const { run } of [first, second]) {
      assert.is((await run.ended()).code, 5, run.tail())
      assert.match(run.stderr, /raft-p2p token/)
      assert.not.match(run.stderr, 'grants')
    }
    await eventually('the successor', () => third.role === 'the primary')
    assert.is(await third.sh('cat value'), 'kept\n')
  })
}

test.run()
