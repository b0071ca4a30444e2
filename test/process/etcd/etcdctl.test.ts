// long
// packed
/**
 * etcdctl, unchanged, against three nodes; and against one node on each runtime, in clear text and
 * under TLS.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import {
  AUTHORITY,
  CERTIFICATE,
  CERTIFICATE_KEY,
  LOCAL_CERTIFICATE,
} from '../../support/network/certificate.ts'
import {
  agreed,
  cleanUp,
  eventually,
  get,
  leaderOf,
  NodeProcess,
  putUntilAcknowledged,
  Running,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import {
  areInstalled,
  fileWith,
  prints,
  run,
  startEndpoints,
  startEtcd,
  succeed,
  tlsFlags,
} from './programs.ts'

const judge = suite('etcdctl')
const test = areInstalled('etcdctl', 'etcd') ? judge : judge.skip
let cluster: Awaited<ReturnType<typeof startEndpoints>>

const commandFor = (urls: readonly string[], line: string): string[] => [
  'etcdctl',
  `--endpoints=${urls}`,
  '--command-timeout=30s',
  '--dial-timeout=30s',
  ...line.split(' '),
]
const ctl = (line: string, input = ''): Promise<string> =>
  succeed(commandFor(cluster.urls, line), input)
const start = (line: string): Running => new Running({ command: commandFor(cluster.urls, line) })
const revisionOf = async (line: string): Promise<number> =>
  JSON.parse(await ctl(`${line} -w json`)).header.revision
const failure = async (line: string): Promise<string> =>
  (await run(commandFor(cluster.urls, line))).stderr
const hasKeys = (prefix: string, count: number): Promise<true> =>
  eventually(
    `${count} keys under ${prefix}`,
    async () => JSON.parse(await ctl(`get --prefix ${prefix} -w json`)).count === count,
  )

judge.after(cleanUp)

judge.before(async () => {
  if (test !== judge) return
  cluster = await startEndpoints({ args: ['--election', '3s'] })
})

test('put, get and del, on the keys that the native API has', async () => {
  const first = await revisionOf('put k/a 1')
  assert.is(await ctl('put k/a 2 --prev-kv'), 'OK\nk/a\n1\n')
  await putUntilAcknowledged(cluster.urls[1] as string, 'k/b', 'native')
  assert.is(await get(cluster.urls[2] as string, 'k/a'), '2')
  assert.is(await ctl('get --prefix k/ --order DESCEND'), 'k/b\nnative\nk/a\n2\n')
  assert.is(await ctl(`get k/a k/z --rev ${first}`), 'k/a\n1\n')
  assert.is(await ctl('del --prefix k/ --prev-kv'), '2\nk/a\n2\nk/b\nnative\n')
})

test('txn', async () => {
  const script = 'create("t") = "0"\n\nput t new\nget t\n\nget t\n\n'
  assert.is(await ctl('txn', script), 'SUCCESS\n\nOK\n\nt\nnew\n')
  assert.is(await ctl('txn', script), 'FAILURE\n\nt\nnew\n')
})

test('watch, and compaction', async () => {
  const first = await revisionOf('put w/a 1')
  const watching = start(`watch --prefix w/ --prev-kv --rev ${first}`)
  await prints(watching, /^PUT\nw\/a\n1\n$/)
  const last = await revisionOf('del w/a')
  await prints(watching, /\nDELETE\nw\/a\n1\nw\/a\n\n$/)
  await watching.kill()
  assert.is(await ctl(`compaction ${last}`), `compacted revision ${last}\n`)
  assert.match(await failure(`get w/a --rev ${first}`), 'required revision has been compacted')
  assert.match(await failure(`watch w/a --rev ${first}`), 'required revision has been compacted')
})

test('lease', async () => {
  const [, id = ''] =
    /^lease (\w+) granted with TTL\(600s\)/.exec(await ctl('lease grant 600')) ?? []
  await ctl(`put leased 1 --lease ${id}`)
  assert.match(
    await ctl(`lease timetolive ${id} --keys`),
    /TTL\(600s\), remaining\(\d+s\), attached keys\(\[leased\]\)/,
  )
  assert.is(await ctl(`lease keep-alive --once ${id}`), `lease ${id} keepalived with TTL(600)\n`)
  assert.match(await ctl('lease list'), id)
  await ctl(`lease revoke ${id}`)
  assert.is(await ctl('get leased'), '')
  assert.match(await failure(`put leased 1 --lease ${id}`), 'requested lease not found')
})

test('lock and elect', async () => {
  const holder = start('lock L --ttl 60')
  await prints(holder, /^L\//)
  const waiter = start('lock L --ttl 60 echo mine')
  await hasKeys('L/', 2)
  assert.is(waiter.stdout, '')
  await holder.stop()
  await prints(waiter, /^mine/)

  const first = start('elect E first')
  await prints(first, /\nfirst\n/)
  const second = start('elect E second')
  const observer = start('elect -l E')
  await prints(observer, /\nfirst\n/)
  await hasKeys('E/', 2)
  await first.stop()
  await prints(observer, /\nsecond\n/)
  await Promise.all([second.stop(), observer.kill()])
})

test('member list, endpoint status and health, alarm list', async () => {
  const { members } = JSON.parse(await ctl('member list -w json'))
  assert.equal(
    members.flatMap((one: { clientURLs: string[] }) => one.clientURLs).sort(),
    [...cluster.urls].sort(),
  )
  const rows = (await ctl('endpoint status --cluster'))
    .trim()
    .split('\n')
    .map((row) => row.split(', '))
  const leaders = rows.filter((row) => row[4] === 'true').map(([url]) => url)
  assert.equal([rows.length, leaders], [3, [await (await leaderOf(cluster.nodes)).url()]])
  assert.is(
    JSON.parse(await ctl('endpoint health -w json')).filter(
      (one: { health: boolean }) => one.health,
    ).length,
    3,
  )
  assert.is(await ctl('alarm list'), '')
})

test('other commands name what to use instead', async () => {
  assert.match(await failure('member remove 1'), /Unimplemented.*raft-p2p members remove/)
})

test('make-mirror copies a real etcd, and follows it', async () => {
  const source = await startEtcd()
  const change = (line: string) => succeed(commandFor([source.url], line))
  await change('put m/old 1')
  await change('put m/gone 1')
  const mirror = new Running({
    command: commandFor([source.url], `make-mirror ${cluster.urls[0]}`),
  })
  await hasKeys('m/', 2)
  await change('del m/gone')
  await change('put m/new 2')
  await eventually(
    'the changes',
    async () => (await ctl('get --prefix m/')) === 'm/new\n2\nm/old\n1\n',
  )
  await Promise.all([mirror.kill(), source.running.kill()])
})

test('a watch misses nothing while each node is killed', async () => {
  const watching = start(`watch f --rev ${await revisionOf('put f 0')}`)
  for (const [at, node] of cluster.nodes.entries()) {
    await node.kill()
    await agreed(cluster.nodes.filter((one) => one !== node))
    await ctl(`put f ${at + 1}`)
    node.restart()
    await agreed(cluster.nodes)
  }
  await prints(watching, /^PUT\nf\n0\nPUT\nf\n1\nPUT\nf\n2\nPUT\nf\n3\n$/)
})

for (const runtime of ['node', 'bun', 'deno'] as const) {
  for (const isTls of [false, true]) {
    test(`on ${runtime}, ${isTls ? 'under TLS' : 'in clear text'}: tokens, users, a large value, a watch, and WebSockets beside`, async () => {
      await cleanUp()
      const data = temporaryDirectory()
      const authority = fileWith(AUTHORITY)
      const node = new NodeProcess({
        runtime,
        data,
        args: ['--expect', '1', '--no-lan', '--require-token', ...(isTls ? tlsFlags() : [])],
      })
      const url = await node.url()
      assert.is((await raft(['put', 'native', '1', '--data', data, '--timeout', '30s'])).code, 0)
      const token = (await raft(['token', '--data', data])).stdout.trim()
      const as = (who: string, line: string) =>
        commandFor([url], `${isTls ? `--cacert=${authority} ` : ''}${who}${line}`)
      const user = `--user=any:${token} `
      assert.match((await run(as('', 'get native'))).stderr, 'user name is empty')
      assert.match(
        (await run(as('--user=any:wrong ', 'get native'))).stderr,
        'authentication failed',
      )
      const watching = new Running({ command: as(user, 'watch large --rev 1') })
      const large = 'x'.repeat(900_000)
      await succeed(as(user, 'put large'), large)
      assert.ok((await succeed(as(user, 'get large'))) === `large\n${large}\n`)
      await eventually(
        () => watching.stderr,
        () => watching.stdout === `PUT\nlarge\n${large}\n`,
      )
      if (isTls) {
        const showing = ({ cert, key }: { cert: string; key: string }) =>
          `--cert=${fileWith(cert)} --key=${fileWith(key)} `
        assert.match((await run(as(showing(LOCAL_CERTIFICATE), 'get native'))).stderr, 'user add')
        const stranger = showing({ cert: CERTIFICATE, key: CERTIFICATE_KEY })
        assert.match((await run(as(stranger, 'get native'))).stderr, 'user name is empty')
      }
      // The name is the common name of LOCAL_CERTIFICATE.
      const own = (
        await raft(['user', 'add', 'localhost', '--write', 'own/', '--data', data])
      ).stdout.trim()
      const admin = (await raft(['token', '--role', 'admin', '--data', data])).stdout.trim()
      await succeed(
        as(`--user=root:${admin} `, 'user passwd localhost --interactive=false'),
        'secret\n',
      )
      const certificate = `--cert=${fileWith(LOCAL_CERTIFICATE.cert)} --key=${fileWith(LOCAL_CERTIFICATE.key)} `
      for (const who of [
        `--user=localhost:${own} `,
        '--user=localhost:secret ',
        ...(isTls ? [certificate] : []),
      ]) {
        await succeed(as(who, 'put own/a'), large)
        assert.ok((await succeed(as(who, 'get own/a'))) === `own/a\n${large}\n`)
        assert.match((await run(as(who, 'get native'))).stderr, 'permission denied', who)
      }
      const socket = new WebSocket(`${url.replace(/^http/, 'ws')}/v1/client`, {
        ca: AUTHORITY,
        headers: { authorization: `Bearer ${token}` },
      })
      await new Promise((resolve, reject) => socket.on('message', resolve).on('error', reject))
      assert.is((await node.stop()).code, 0)
      assert.equal(
        node.running.events.filter(({ level }) => level === 'error'),
        [],
      )
      await watching.kill()
    })
  }
}

judge.run()
