// timeout: 300 s
// long
/** Functions, tokens and invitations after `token rotate`. No host runs unless a test says so. */
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { keyOfPending, sealRecord } from '../../../../functions/store/record.ts'
import { presentOf } from '../../../../functions/store/versions.ts'
import { accessOf } from '../../../../hosting/access.ts'
import { freePort } from '../../../support/free-port.ts'
import {
  cleanUp,
  eventually,
  get,
  http,
  NodeProcess,
  QUICK_ELECTIONS,
  raft,
  TOPIC,
  temporaryDirectory,
} from '../../../support/process/harness.ts'
import { asAdmin } from '../../../support/process/s3-cluster.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { AppNode } from '../workerd/app-cluster.ts'

let app: AppNode
let port: number
const args = ['--expect', '1', '--no-lan', ...QUICK_ELECTIONS]

test.before.each(async () => {
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  app = new AppNode(new NodeProcess({ data: temporaryDirectory(), args, env }), '')
  port = await freePort()
  await app.node.ready()
})
test.after.each(cleanUp)

function moduleOf(word: string): string {
  const code = `export default { fetch: (_, env) => new Response('${word} ' + env.SECRET + ' ' + env.COLOUR) }`
  return join(writeFiles(temporaryDirectory(), { 'main.js': code }), 'main.js')
}

async function deployHello(): Promise<void> {
  await app.raft('deploy', 'hello', moduleOf('first'), '--port', `${port}`)
  await app.setSecret('SECRET', 'sesame', 'hello')
  await app.raft('functions', 'set', 'hello', 'COLOUR', 'green')
}

async function restartWithHost(): Promise<void> {
  await app.node.kill()
  app = app.with({ args: [...args, '--functions', '127.0.0.1:0'] })
  await app.node.ready()
}

const changed = (words: RegExp) =>
  app.node.running.waitForEvent('config.changed', ({ reason }) => words.test(`${reason}`))

const answers = (text: string) =>
  eventually(
    () => `${text}\n${app.log}`,
    async () => (await http(`http://127.0.0.1:${port}`, '/')).text === text,
  )

test('secrets, settings, the port and rollback outlast rotations and a restart at once', async () => {
  await deployHello()
  await app.raft('deploy', 'hello', moduleOf('second'))
  await app.setSecret('SECRET', 'early', 'later')
  await app.raft('token', 'rotate')
  await app.raft('token', 'rotate', '--revoke')
  await restartWithHost()
  assert.not.match(await app.raft('functions'), 'not signed')
  await answers('second sesame green')
  await app.raft('functions', 'rollback', 'hello')
  await answers('first sesame green')
  assert.equal(JSON.parse(await app.raft('deploy', 'later', moduleOf('x'), '--json')).secrets, [
    'SECRET',
  ])
  assert.match((await app.attempt(['functions', 'remove', 'hello'])).stderr, /secrets .* SECRET/)
})

test('a rotation that a crash interrupts loses nothing, and ends after the restart', async () => {
  await deployHello()
  // These records keep the node busy, and come before `hello`.
  await asAdmin(app.node, async (admin) => {
    const access = await accessOf(admin)
    const record = await presentOf(access, 'hello')
    const names = Array.from({ length: 400 }, (_, at) => `a${at}`)
    await Promise.all(
      names.map((name) =>
        admin.put(keyOfPending(name), sealRecord({ ...record, name }, access.adminToken)),
      ),
    )
  })
  const rotating = app.attempt(['token', 'rotate'])
  await changed(/renewed/)
  await restartWithHost()
  assert.match(await app.raft('functions'), 'SECRET=[secret]')
  await Promise.all([rotating, changed(/rotation is complete/)])
  await restartWithHost()
  await answers('first sesame green')
})

test('a record from before a rotation does not run again, and a deploy keeps its secrets', async () => {
  await deployHello()
  const url = await app.node.url()
  const old = `${await get(url, 'functions/hello')}`
  await app.raft('token', 'rotate')
  await changed(/rotation is complete/)
  await app.raft('put', 'functions/hello', old)
  await app.raft('token', 'rotate')
  await restartWithHost()
  assert.match(await app.raft('functions'), 'not signed')
  await eventually('the finding', async () => /hello does not run/.test(await app.raft('status')))
  assert.match((await app.attempt(['deploy', 'hello', moduleOf('next')])).stderr, 'are kept')
  await answers('next sesame green')

  await app.raft('put', 'functions/hello', 'damaged')
  assert.match(
    (await app.attempt(['deploy', 'hello', moduleOf('last')])).stderr,
    'lacks its secrets',
  )
})

test('token and invite print current credentials, or warn', async () => {
  await app.raft('token', 'rotate', '--revoke')
  const { stdout: admin, stderr } = await app.attempt(['token', '--role', 'admin'])
  assert.is(stderr, '')
  const elsewhere = async (...more: string[]) =>
    raft(['token', '--topic', TOPIC, '--connect', await app.node.url(), ...more], {
      env: { RAFT_P2P_DATA_ROOT: temporaryDirectory() },
    })
  assert.is((await elsewhere(`--token=${admin.trim()}`)).stdout, await app.raft('token'))
  const refused = await elsewhere()
  assert.equal([refused.code, refused.stdout], [5, ''], refused.stderr)
  await app.node.stop()
  for (const command of ['token', 'invite'])
    assert.match((await app.attempt([command])).stderr, /warning: .*rotated/)
})

test('a machine with the bare topic is told that it needs an invitation', async () => {
  await app.raft('token', 'rotate')
  const peer = ['--no-lan', '--peer', (await app.node.url()).replace('http', 'ws')]
  const late = app.with({ data: temporaryDirectory(), args: peer })
  await late.node.running.waitForEvent('link.refused')
  for (const command of ['status', 'members', 'status', 'leader']) {
    const { stdout, stderr } = await late.attempt([command])
    assert.match(stdout + stderr, 'needs a valid invitation')
    assert.not.match(stdout + stderr, 'by itself')
  }
  await late.node.stop()
  await late.with({ topic: (await app.raft('invite')).trim() }).node.ready()
  await eventually(
    'the alarm to end',
    async () => (await app.node.status()).alarms.every(({ kind }) => kind !== 'not-invited'),
    10_000,
  )
})

test.run()
