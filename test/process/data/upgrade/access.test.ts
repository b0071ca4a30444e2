// timeout: 200 s
// long
/**
 * A cluster of the last release that never chose `access` needs tokens once its level has risen.
 */
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../../../support/free-port.ts'
import {
  agreed,
  cleanUp,
  DEFAULT_ACCESS,
  eventually,
  http,
  type NodeProcess,
  temporaryDirectory,
} from '../../../support/process/harness.ts'
import { writeFiles } from '../../../support/project-files.ts'
import { haveRelease, LAST_RELEASE } from '../../../support/release.ts'
import { clientOf, commandOf, dataOf, nodeOf, outputOf, type Version } from '../versions.ts'

const released = haveRelease(LAST_RELEASE) ? test : test.skip
test.after.each(cleanUp)

released('doctor names who will be refused, and the library goes on by itself', async () => {
  const nodes: NodeProcess[] = []
  while (nodes.length < 2) {
    const listen = `127.0.0.1:${await freePort()}`
    const args = ['--no-lan', '--expect', '2']
    nodes.push(
      nodeOf(LAST_RELEASE, { data: temporaryDirectory(), listen, args, env: DEFAULT_ACCESS }),
    )
  }
  await agreed(nodes)
  const first = dataOf(nodes[0] as NodeProcess)
  await outputOf(LAST_RELEASE, ['user', 'add', 'laptop', '--roaming', '--read', 'a/', ...first])
  const upgrade = async (at: number) => {
    const old = nodes[at] as NodeProcess
    await old.stop()
    nodes[at] = nodeOf('present', old.options)
    return (nodes[at] as NodeProcess).ready()
  }
  const accessCheck = async () =>
    JSON.parse((await commandOf('present', ['doctor', '--json', ...first])).stdout).checks.find(
      ({ name }: { name: string }) => name === 'access',
    )

  const url = await upgrade(0)
  const curl = () => http(url, '/v1/status', { headers: { 'user-agent': 'curl/8.14.1' } })
  assert.is((await curl()).status, 200)
  const programs = [
    await clientOf(LAST_RELEASE, nodes.slice(0, 1), { followLeader: false }),
    await clientOf('present', nodes.slice(0, 1), { followLeader: false }),
  ]
  try {
    const watches = programs.map((db) => db.watch('key')[Symbol.asyncIterator]().next())
    assert.match((await accessCheck()).detail, /without a token, such as .*curl\/8.*by laptop/)
    const wide = () => programs[1]?.deleteRange({ prefix: 'f' }) as Promise<unknown>
    assert.is(await wide().catch(({ code }) => code), 'unsupported')

    await upgrade(1)
    await eventually('the refusal', async () => (await curl()).status === 401)
    assert.match((await curl()).text, 'config set access=open')
    assert.is((await accessCheck()).result, 'ok')
    for (const db of programs) await db.increment('key')
    for (const { value } of await Promise.all(watches))
      assert.is(Buffer.from(value.key).toString(), 'key')
    await wide()
  } finally {
    for (const db of programs) db.close()
  }

  await nodes[1]?.stop()
  await nodes[0]?.stop()
  nodes[0]?.restart()
  await nodes[0]?.url()
  assert.is((await curl()).status, 401, 'also after a restart without a majority')
})

released('beside a node of the last release, no command leaves a leak in silence', async () => {
  const args = ['--no-lan', '--expect', '1', '--functions', '127.0.0.1:0']
  const node = nodeOf(LAST_RELEASE, { data: temporaryDirectory(), args, env: DEFAULT_ACCESS })
  await node.ready()
  const run = (...words: string[]) => commandOf('present', [...words, ...dataOf(node)])
  const site = writeFiles(temporaryDirectory(), {
    'index.html': 'home',
    'large.txt': 'text '.repeat(1_000_000),
  })
  assert.match((await run('deploy', 'shop', site)).said, 'cannot be private yet')
  assert.is((await run('deploy', 'shop', site, '--public')).code, 0)
  const saved = await run('snapshot', 'save', join(temporaryDirectory(), 'file'))
  assert.match(saved.said, 'the snapshot would lack the assets')
  await run('bucket', 'create', 'photos')
  const closed = await run('bucket', 'private', 'photos', '--yes')
  assert.is.not(closed.code, 0)
  assert.match(closed.said, 'objects with a public ACL are still public')
})

released('a command of the last release keeps an app private, or public', async () => {
  const args = ['--no-lan', '--expect', '1', '--functions', '127.0.0.1:0']
  const node = nodeOf('present', { data: temporaryDirectory(), args })
  await node.ready()
  const run = (version: Version, ...words: string[]) =>
    outputOf(version, [...words, ...dataOf(node)])
  const isPrivate = async () => JSON.parse(await run('present', 'functions', '--json'))[0].isPrivate
  const site = (text: string) => writeFiles(temporaryDirectory(), { 'index.html': text })
  for (const text of ['one', 'two']) await run('present', 'deploy', 'shop', site(text), '--public')
  for (const wanted of ['private', 'public']) {
    await run('present', 'functions', wanted, 'shop')
    for (const words of [
      ['functions', 'rollback', 'shop'],
      ['deploy', 'shop', site(wanted)],
    ]) {
      await run(LAST_RELEASE, ...words)
      assert.is(await isPrivate(), wanted === 'private', `${wanted} after ${words.join(' ')}`)
    }
  }
})

test.run()
