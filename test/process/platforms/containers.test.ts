// long
/**
 * What the image and the Compose file need of a node, in namespaces and without an engine.
 * test/docker/check.ts has the real ones.
 */
import { rmSync, writeFileSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { CERTIFICATE, CERTIFICATE_KEY } from '../../support/network/certificate.ts'
import {
  agreed,
  cleanUp,
  eventually,
  NodeProcess,
  QUICK_ELECTIONS,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { mayHideProc } from './macos.ts'

const ARGS = ['--dht', 'off', ...QUICK_ELECTIONS]
const withMounts = mayHideProc() ? test : test.skip

/** A prefix that runs a command in namespaces of its own, after a line for the shell. */
function unshared(flags: string, line: string): string[] {
  return ['unshare', ...flags.split(' '), 'sh', '-c', `${line} && exec "$@"`, 'sh']
}

test.after.each(cleanUp)

test('`ready` finds the port and the scheme, and fails until the node is ready and after it', async () => {
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  const cert = join(env.RAFT_P2P_DATA_ROOT, 'cert')
  const key = join(env.RAFT_P2P_DATA_ROOT, 'key')
  writeFileSync(cert, CERTIFICATE)
  writeFileSync(key, CERTIFICATE_KEY)
  const args = [...ARGS, '--expect', '2', '--tls-cert', cert, '--tls-key', key]
  const first = new NodeProcess({ env, args })
  await first.url()
  assert.match((await raft(['ready'], { env })).stderr, /not ready: wss:.* knows no leader/)
  const second = new NodeProcess({ env, args })
  await eventually('ready', async () => (await raft(['ready'], { env })).code === 0)
  await Promise.all([first.kill(), second.kill()])
  const { code, stderr } = await raft(['ready'], { env })
  assert.equal([code, /no node listens here/.test(stderr)], [1, true], stderr)
})

withMounts('--machine-exec starts where the folder for temporary files is read-only', async () => {
  const TMPDIR = temporaryDirectory()
  const prefix = unshared('--mount', 'mount -t tmpfs -o ro none "$TMPDIR"')
  const program = `echo '{"name":"idle"}'; while read -r line; do echo '{"value":0}'; done`
  const args = [...ARGS, '--machine-exec', program]
  await new NodeProcess({ prefix, args, env: { TMPDIR }, data: temporaryDirectory() }).url()
})

withMounts('`leave` in a container means its own node, which then stays away', async () => {
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory(), RAFT_P2P_STAY_LEFT: 'true' }
  const container = (name: string) =>
    unshared(
      '--uts --pid --fork --kill-child --mount-proc',
      `echo ${name} >/proc/sys/kernel/hostname`,
    )
  // It takes the first slot, and the command below runs in its namespaces.
  const leaver = new NodeProcess({ env, args: ARGS })
  const { data } = await leaver.running.waitForEvent('node.listening')
  const others = ['b', 'c'].map(
    (name) => new NodeProcess({ env, args: ARGS, prefix: container(name) }),
  )
  await agreed([leaver, ...others])
  const left = await raft(['leave'], { env })
  assert.is(left.code, 0, left.stderr)
  await leaver.running.waitForEvent('node.idle')
  assert.is((await leaver.stop()).code, 0)

  // As after a reboot.
  await Promise.all(others.map((node) => node.kill()))
  for (const node of [leaver, ...others]) node.restart()
  await leaver.running.waitForEvent('node.idle')
  for (const { members } of await agreed(others)) assert.is(members.length, 2)

  await leaver.stop()
  rmSync(join(String(data), `retired-${hostname()}`))
  leaver.restart()
  await agreed([leaver, ...others])
})

test.run()
