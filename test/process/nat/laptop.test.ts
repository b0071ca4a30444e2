// timeout: 600 s
// long
/** An administrator's laptop and the node are in two homes. Each command comes from a hint. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { printed } from '../../stage/operator.ts'
import { CLI, cleanUp, http, temporaryDirectory } from '../../support/process/harness.ts'
import {
  createNatLab,
  type NatHost,
  type NatLab,
  natLabAllowed,
} from '../../support/process/nat-lab.ts'
import { nodeInUse } from '../../support/process/proxy.ts'
import { writeFiles } from '../../support/project-files.ts'
import { prints } from '../etcd/programs.ts'
import { launch, paste } from './lan.ts'

const inLab = natLabAllowed() ? test : test.skip
const folder = writeFiles(temporaryDirectory(), {
  mistake: 'oops',
  'app.js': 'export default { fetch() { console.log("a visit"); return new Response("hello") } }',
})
const DEPLOY = `raft-p2p deploy shop ${folder}/app.js`
let lab: NatLab
let server: NatHost
let laptop: NatHost

const onTerminal = (words: string) => `script -qfec '${process.execPath} ${CLI} ${words}' /dev/null`

/** Requests the printed address of the app, as a browser on the laptop would. */
async function visit(output: string): Promise<string> {
  const url = printed(output, 'http://shop.localhost')
  const script = `const { host, port } = new URL("${url}"); http.get({ host: "127.0.0.1", port, headers: { host } }, (answer) => answer.pipe(process.stdout))`
  return paste(laptop, `${process.execPath} -e '${script}'`)
}

test.before(async () => {
  if (inLab !== test) return
  lab = await createNatLab(['keep', 'keep'])
  server = lab.hosts[0] as NatHost
  laptop = lab.hosts[1] as NatHost
  const node = launch(server, `raft-p2p start --bootstrap ${lab.bootstrap} --access strict`)
  await node.waitForEvent('functions', ({ text }) => `${text}`.includes('served at'))
})
test.after(async () => {
  await lab?.close()
  await cleanUp()
})

inLab('the hints lead from the admin token to a saved context', async () => {
  const token = (await paste(server, 'raft-p2p token --role admin')).trim()
  const hint = printed(await paste(laptop, `${DEPLOY} --token ${token}`, 4), 'raft-p2p user add')
  assert.match(await paste(laptop, DEPLOY, 4), hint)
  await paste(
    laptop,
    printed(
      await paste(server, onTerminal(hint.replace('raft-p2p ', ''))),
      'raft-p2p context add',
    ).trim(),
  )
  assert.match(await paste(laptop, onTerminal('status')), /HEALTHY.*raft-p2p proxy/s)
  assert.is((await paste(laptop, 'raft-p2p token --role admin')).trim(), token)
  await paste(server, printed(await paste(laptop, 'raft-p2p invite', 1), 'raft-p2p invite'))
})

inLab('deploy prints an address that works there, and logs show the visit', async () => {
  const output = await paste(laptop, DEPLOY)
  const proxy = launch(laptop, printed(output, 'raft-p2p proxy'))
  await nodeInUse(proxy)
  assert.is(await visit(output), 'hello')
  await proxy.stop()
  assert.match(await paste(laptop, 'raft-p2p functions logs shop'), 'a visit')
})

inLab('files, undo and export work, and so does the printed way back', async () => {
  for (const words of [
    'bucket create docs',
    `files put ${folder}/app.js docs`,
    'points take',
    `files put ${folder}/mistake docs/app.js`,
  ])
    await paste(laptop, `raft-p2p ${words}`)
  const undone = await paste(laptop, 'raft-p2p undo files docs --at 1')
  await paste(laptop, `raft-p2p export --all ${folder}/all`)
  assert.match(readFileSync(join(folder, 'all/buckets/docs/app.js'), 'utf8'), 'a visit')
  await paste(laptop, `raft-p2p undo files docs --at ${/Point (\d+) has/.exec(undone)?.[1]}`)
  assert.is(await paste(laptop, 'raft-p2p files get docs/app.js -'), 'oops')
})

inLab('addresses have the ports of the proxy that runs', async () => {
  const proxy = launch(laptop, 'raft-p2p proxy --s3-port 9001 --apps-port 9002')
  await nodeInUse(proxy)
  assert.is(await visit(await paste(laptop, DEPLOY)), 'hello')
  assert.match(await paste(laptop, 'raft-p2p bucket access docs'), '= http://127.0.0.1:9001')
  await proxy.kill()
  assert.match(await paste(laptop, 'raft-p2p bucket access docs'), '= http://127.0.0.1:17780')
})

inLab("the dashboard's link has an administrator's rights", async () => {
  const terminal = laptop.run(['sh', '-c', `exec ${onTerminal('dashboard --role admin')}`])
  const [, port, token] = await prints(terminal, /127\.0\.0\.1:(\d+)\S+#token=(\S+)\s+This/)
  const answer = await http(await laptop.door(Number(port)), '/v1/users/list', {
    method: 'POST',
    headers: { authorization: `Bearer ${token}` },
  })
  assert.is(answer.status, 200)
  terminal.write('\x03')
  await terminal.ended()
})

inLab('the context outlasts a rotation, and ends with its user', async () => {
  await paste(server, 'raft-p2p token rotate --revoke')
  await paste(laptop, DEPLOY)
  const removed = await paste(server, 'raft-p2p user remove laptop')
  assert.match(await paste(laptop, 'raft-p2p status', null), 'belongs to no user')
  await paste(server, printed(removed, 'raft-p2p token rotate'))
})

test.run()
