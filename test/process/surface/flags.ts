/** Flags of `join` and failures that need a small cluster of their own. */
import { execFileSync, spawnSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { AUTHORITY, LOCAL_CERTIFICATE } from '../../support/network/certificate.ts'
import {
  agreed,
  eventually,
  http,
  leaderOf,
  put,
  putUntilAcknowledged,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import {
  ask,
  cluster,
  folder,
  hasFields,
  type Part,
  refused,
  run,
  runJson,
  startNode,
} from './product.ts'

const EXAMPLES = 'node_modules/raft-p2p/examples'
const ALONE = '--expect 1 --no-local'

export const FLAGS: Part = {
  async '--functions: deploy, list, logs, rollback and remove'() {
    const node = startNode(`${ALONE} --functions 127.0.0.1:0`, { data: temporaryDirectory() })
    await node.ready()
    const deploy = (word: string) => {
      const body = `console.log('says ${word}'); return new Response('${word}')`
      writeFileSync(join(folder, 'hello.js'), `export default { fetch() { ${body} } }`)
      return run('deploy hello hello.js')
    }
    const url = await eventually(
      'a machine serves it',
      async () => /http:\S+\/fn\/hello/.exec(await deploy('one'))?.[0],
    )
    const answers = (word: string) =>
      eventually(word, async () => (await http(url, '/path')).text === word)
    await deploy('two')
    await answers('two')
    assert.match(await run('functions list'), 'hello')
    await eventually('its line', async () =>
      (await run('functions logs hello')).includes('says two'),
    )
    await run('functions rollback hello')
    await answers('one')
    await run('functions remove hello')
    await eventually('it is gone', async () => (await http(url, '/')).status === 404)
    await node.stop()
  },

  async '--s3: bucket and files'() {
    const node = startNode(`${ALONE} --s3 127.0.0.1:0`, { data: temporaryDirectory() })
    await node.ready()
    await run('bucket create films')
    hasFields(await runJson('files put - films/a.txt', { input: 'text' }), 'bucket key size etag')
    assert.is(await run('files get films/a.txt -'), 'text')
    hasFields((await runJson('files ls films')).files[0], 'key size etag modifiedMs')
    hasFields(await runJson('files where films/a.txt'), 'isInline chunks fewestCopies members')
    hasFields((await runJson('bucket list')).buckets[0], 'name objects bytes isPublic createdMs')
    assert.equal(await runJson('files check'), { checked: 1, damaged: [] })
    await run('files rm films/a.txt')
    await run('files get films/a.txt -', { code: 3 })
    hasFields(await runJson('bucket access films'), 'user endpoint region accessKey secretKey')
    await run('bucket remove films')
    await node.stop()
  },

  async '--machine behind TLS'() {
    const files = { cert: LOCAL_CERTIFICATE.cert, key: LOCAL_CERTIFICATE.key, ca: AUTHORITY }
    for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text)
    const flags = `${ALONE} --machine ${EXAMPLES}/votes.js --tls-cert cert --tls-key key`
    const node = startNode(flags, { data: temporaryDirectory() })
    await node.running.waitForEvent('leader.changed')
    const url = await node.url()
    assert.match(url, 'https://')
    const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
    await run(`call vote tea --connect ${url} --tls-ca ca`, { env })
    assert.match(await run('ask counts --json'), '"tea":1')
    await node.stop()
  },

  async '--machine-exec, with a phrase'() {
    const script = `echo '{"name": "seven", "version": 1}'
      while read -r line; do echo '{"value": 7}'; done`
    writeFileSync(join(folder, 'seven'), `#!/bin/sh\n${script}`, { mode: 0o755 })
    const node = startNode(`${ALONE} --machine-exec ./seven`, { topic: 'a phrase' })
    await node.ready()
    assert.is((await run('call anything')).trim(), '7')
    await node.stop()
  },

  async '--founders; a write without a quorum ends with timeout, or with closing'() {
    const places = [temporaryDirectory(), temporaryDirectory()]
    const keys = await Promise.all(
      places.map(async (data) => (await run(`key --data ${data}`)).trim()),
    )
    assert.is(
      (await runJson(`founding abandon --data ${places[0]}`, { code: 1 })).code,
      'no-pledge',
    )
    // The write must time out before the leader gives up its quorum.
    const flags = `--expect 2 --founders ${keys.join()} --election 12s`
    const nodes = places.map((data) => startNode(flags, { data }))
    await agreed(nodes, 90_000)
    const leader = await leaderOf(nodes)
    cluster.url = await leader.url()
    await ask('PUT /v1/kv/a', 200)
    nodes.find((node) => node !== leader)?.running.signal('SIGSTOP')
    assert.ok((await refused('PUT /v1/kv/a', '504 timeout', { signal: null })).maybeApplied)
    const waiting = put(cluster.url, 'a', '')
    await eventually('the write waits', async () =>
      (await ask('GET /metrics', 200)).text.includes('proposals_pending 1'),
    )
    assert.is((await leader.stop()).code, 0)
    assert.match((await waiting).text, /"status":503.*"code":"closing"/)
    await Promise.all(nodes.map((node) => node.kill()))
  },

  async 'a full disk refuses writes until there is room'() {
    const data = temporaryDirectory()
    if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=48m', 'tmpfs', data]).status !== 0) {
      return console.log('SKIP tmpfs mount: not permitted here')
    }
    const node = startNode(ALONE, { data })
    try {
      cluster.url = await node.ready()
      await putUntilAcknowledged(cluster.url, 'a', 'before')
      assert.throws(() => writeFileSync(join(data, 'filler'), Buffer.alloc(48 * 2 ** 20)), /ENOSPC/)
      await eventually('disk-full', async () => {
        const { status, text } = await put(cluster.url, 'large', 'x'.repeat(1_000_000))
        return status === 507 && JSON.parse(text).code === 'disk-full'
      })
      await node.running.waitForEvent('role.changed', ({ from }) => from === 'leader')
      await ask('GET /v1/kv/a?consistency=stale', 200)
      rmSync(join(data, 'filler'))
      await putUntilAcknowledged(cluster.url, 'a', 'after')
    } finally {
      await node.kill()
      execFileSync('umount', ['-l', data])
    }
  },
}
