// timeout: 400 s
// long
// packed
/** The staged failures that need no special rights, in one cluster, and the operator's commands. */
import { readdirSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Check } from '../../../cli/cluster/machine-checks.ts'
import { FAILURES } from '../../stage/failures.ts'
import { Scene } from '../../stage/scene.ts'
import {
  eventually,
  Running,
  raft,
  runtimeCommand,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { story } from '../../support/story.ts'

const scene = new Scene()
const staged = suite('staged failures')
const step = story(staged)
staged.after(() => scene.close())

// The first one starts n3 with TLS. The alarm of the last one outlasts its remedy by a minute.
for (const name of ['expired-certificate', 'stuck-follower', 'lost-disk', 'copied-disk'] as const) {
  step(`${name}: a healthy node names it, and its remedy works`, async () => {
    const { kind, cause } = FAILURES[name]
    const mend = await cause(scene)
    const finding = await scene.finding('n2', kind)
    await mend(finding)
    if (name === 'copied-disk') return
    assert.equal(finding.members, ['n3'])
    await scene.healthy()
  })
}

staged('doctor checks a machine without a node, and leaves nothing behind', async () => {
  const root = temporaryDirectory()
  const { code, stdout } = await raft(['doctor'], { env: { RAFT_P2P_DATA_ROOT: `${root}/absent` } })
  assert.is(code, 0, stdout)
  assert.match(stdout, /^✓ udp /m)
  assert.match(stdout, /^. fsync +p99 \d/m)
  assert.equal(readdirSync(root), [])
  assert.is((await raft(['doctor', '--connect', 'ws://127.0.0.1:1', '--timeout', '200ms'])).code, 1)
})

step('doctor and top on a member', async () => {
  const { checks } = JSON.parse((await scene.run('n2', 'doctor --json')).stdout) as {
    checks: Check[]
  }
  assert.is(
    [...new Set(checks.map(({ name }) => name))].join(' '),
    'runtime udp multicast disk fsync node access nat links timeouts clocks topic founders cluster',
  )
  const { stdout } = await scene.run('n2', 'top --limit 2 --interval 100ms')
  assert.is(stdout.match(/^\d+ writes\/s, \d+ reads\/s/gm)?.length, 2, stdout)
  assert.not.match(stdout, '\x1b')
})

step('status --watch outlives its node', async () => {
  const flags = ['--watch', '--interval', '200ms', '--data', scene.directory('n2')]
  const watch = new Running({ command: [...runtimeCommand('node'), 'status', ...flags] })
  const shows = (pattern: RegExp) =>
    eventually(
      () => watch.tail(),
      () => pattern.test(watch.stdout),
    )
  await shows(/votes alive/)
  await scene.node('n2').kill()
  await shows(/NO ANSWER/)
  scene.node('n2').restart()
  await shows(/NO ANSWER.*votes alive/s)
})

staged.run()
