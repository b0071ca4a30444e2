// long
/**
 * A machine that offers little: no /etc, and so no certificates, user names or host names; no zone
 * files; and a uid with neither HOME nor PATH.
 */
import { chmodSync, existsSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { randomTopic } from '../../../options/topic.ts'
import {
  cleanUp,
  eventually,
  NodeProcess,
  Running,
  runtimeCommand,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import {
  type AppNode,
  projectOf,
  STATEFUL_APP,
  startApps,
} from '../functions/workerd/app-cluster.ts'
import { mayHideProc } from './macos.ts'

const CODE = `export default {
  async fetch(_, env) {
    const hour = new Date(0).toLocaleString('en', { timeZone: 'Asia/Tokyo', hour: '2-digit', hour12: false })
    return Response.json(await env.DB.prepare('SELECT ? AS hour').bind(hour).first('hour'))
  },
}`
const HIDDEN = ['/etc', '/usr/lib/ssl', '/usr/share/zoneinfo'].filter(existsSync)
/** The uid may still read this project, wherever it lies. */
const STRANGER =
  'setpriv --reuid=61234 --regid=61234 --clear-groups --inh-caps=-all,+dac_read_search --ambient-caps=-all,+dac_read_search'
const NO_TEMPORARY_FOLDER = /a writable temporary folder is required, but \/etc .* Set TMPDIR/

const withMounts = mayHideProc() ? test : test.skip

/** Returns a prefix for a command. */
function bare(...variables: string[]): string[] {
  const mounts = HIDDEN.map((path) => `mount -t tmpfs -o ro none ${path} && `).join('')
  const line = `${mounts}exec ${STRANGER} env -i PATH= RAFT_P2P_DHT=off "$@"`
  return ['unshare', '--mount', 'sh', '-c', line, 'sh', ...variables]
}

function writableFolder(): string {
  const folder = temporaryDirectory()
  chmodSync(folder, 0o777)
  return folder
}

async function failureOf(args: readonly string[], ...variables: string[]): Promise<string> {
  const running = new Running({
    command: [...bare(...variables), ...runtimeCommand('node'), ...args],
  })
  assert.is.not((await running.ended()).code, 0, running.tail())
  return running.stderr
}

test.after.each(cleanUp)

withMounts('a stateful app runs, and a killed host leaves no working files', async () => {
  const options = { prefix: bare(`TMPDIR=${writableFolder()}`), data: `${writableFolder()}/node` }
  const [app] = (await startApps([options])) as [AppNode]
  const project = projectOf('clock', CODE, {
    d1_databases: [{ binding: 'DB', database_name: 'main' }],
  })
  chmodSync(project, 0o755)
  await app.raft('deploy', project)
  assert.is(await app.ask('', 'clock'), '09')

  const refusal = await failureOf(['deploy', project, '--data', options.data], 'TMPDIR=/etc')
  assert.match(refusal, NO_TEMPORARY_FOLDER)

  const { folder, hostPid } = app
  process.kill(hostPid, 'SIGKILL')
  await app.node.kill()
  await eventually('the removal of the working files', () => !existsSync(folder))
})

withMounts('--machine-exec starts', async () => {
  const program = `echo '{"name":"idle"}'; while read -r line; do echo '{"value":0}'; done`
  const args = ['--no-lan', '--machine-exec', program]
  await new NodeProcess({ prefix: bare(), args, data: `${writableFolder()}/node` }).url()
})

withMounts('a command that needs a home, a user name or /tmp says so', async () => {
  assert.match(await failureOf(['join', randomTopic(), '--no-lan']), /\/nonexistent.* --data DIR/)
  assert.match(
    await failureOf(['service', 'install', randomTopic(), '--print']),
    'a service needs a user with a name, but uid 61234 has none',
  )
  for (const args of [['demo'], ['dev', STATEFUL_APP]]) {
    assert.match(await failureOf(args, 'TMPDIR=/etc'), NO_TEMPORARY_FOLDER)
  }
})

test.run()
