// timeout: 900 s
// long
// registry
/** The last commit is installed globally from its git URL, and its command runs a cluster. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  cleanUp,
  leaderOf,
  QUICK_ELECTIONS,
  ROOT,
  Running,
  startCluster,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { REGISTRY_TRUST, registryAnswers, succeed } from '../../support/process/installed.ts'

const INSTALL_MS_MAX = 400_000
const isCheckout = existsSync(join(ROOT, '.git'))
if (!isCheckout) console.log('SKIP this is no git checkout')
const withGit = isCheckout && (await registryAnswers(temporaryDirectory())) ? test : test.skip

test.after(cleanUp)

withGit("three nodes form a cluster, and a value survives the leader's kill", async () => {
  const prefix = temporaryDirectory()
  const flags = ['--global', '--prefix', prefix, '--allow-git=root', '--prefer-offline']
  const install = new Running({
    command: ['npm', 'install', ...flags, `git+file://${ROOT}`],
    cwd: prefix,
    env: REGISTRY_TRUST,
  })
  assert.is((await install.ended(INSTALL_MS_MAX)).code, 0, install.tail())

  const cli = join(prefix, 'bin/raft-p2p')
  const nodes = startCluster(3, { cli, args: ['--no-lan', ...QUICK_ELECTIONS] })
  const leader = await leaderOf(nodes)
  const run = async (node = leader, ...words: string[]) =>
    succeed(prefix, [cli, ...words, '--connect', await node.url(), '--topic', TOPIC])
  await run(leader, 'put', 'greeting', 'hello')
  await leader.kill()
  const survivors = nodes.filter((node) => node !== leader)
  await leaderOf(survivors)
  for (const node of survivors) assert.is(await run(node, 'get', 'greeting'), 'hello')
})

test.run()
