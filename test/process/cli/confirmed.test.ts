// timeout: 400 s
// long
/**
 * A command does only what was confirmed (rule 63). Each one runs beside a writer, which begins
 * while the question is open. It is killed after its first change, and repeated.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Client } from '../../../client/client.ts'
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from '../../../protocol/protocol.ts'
import { BUILD, DiskCluster, removeAll } from '../../support/process/disk-cluster.ts'
import {
  eventually,
  type NodeProcess,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { asAdmin } from '../../support/process/s3-cluster.ts'
import { ledgerProject, upTo } from '../backup/ledger-app.ts'
import { childrenOf } from '../functions/function-node.ts'
import { type AppNode, signalAll, startApps } from '../functions/workerd/app-cluster.ts'
import { untilAsked } from './terminal.ts'

let cluster: DiskCluster
const folder = temporaryDirectory()
test.before(async () => {
  cluster = await DiskCluster.of([{}])
})
test.after(removeAll)

const ask = (line: string, { options } = cluster.n(1)) =>
  untilAsked([...line.split(' '), '--data', `${options.data}`], 'yes', BUILD.cli)
const take = async () => JSON.parse(await cluster.run('points take --json')).id

/** Answers the question, and returns what the command has printed. */
async function agree(terminal: Awaited<ReturnType<typeof ask>>, code = 0): Promise<string> {
  terminal.write('yes\r')
  assert.is((await terminal.ended()).code, code, terminal.stdout)
  return terminal.stdout
}

/** Named values below one prefix. A value of null is an absent item. */
interface Place {
  readonly count: number
  write(name: string, value: string | null): Promise<unknown>
  read(name: string): Promise<string | null>
}

const keysAt = (admin: Client, prefix: string): Place => ({
  count: 2500,
  write: (name, value) =>
    value === null ? admin.delete(prefix + name) : admin.put(prefix + name, value),
  read: (name) => admin.get(prefix + name),
})

const filesAt = (prefix: string, count = 30): Place => ({
  count,
  async write(name, value) {
    // Files of an even number are in chunks, and the others in the state.
    const body = Buffer.from(`${value}`.padEnd(/[02468]$/.test(name) ? 20_000 : 0))
    const request = value === null ? { method: 'DELETE' } : { method: 'PUT', body }
    assert.ok((await cluster.send({ ...request, path: `/bucket/${prefix}${name}` })).status < 300)
  },
  async read(name) {
    const { status, body } = await cluster.send({ path: `/bucket/${prefix}${name}` })
    return status === 404 ? null : `${body}`.trimEnd()
  },
})

interface Case {
  readonly place: (admin: Client) => Place
  /** Runs when the place has the old values, and returns the command. */
  readonly prepare: (old: ReadonlyMap<string, string | null>) => Promise<string> | string
  /** What the command makes of an item. */
  readonly result: (old: string | null, now: string | null) => string | null
  /** Returns the command that goes back to the undo's own point. */
  readonly back?: string
}

function fileOf(text: string): string {
  writeFileSync(join(folder, 'input'), text)
  return join(folder, 'input')
}

const stored = (old: ReadonlyMap<string, string | null>) => [...old].filter(([, one]) => one)
const BACKUP = `${join(folder, 'backups')} --no-encryption`
const CASES: Record<string, Case> = {
  'undo keys': {
    place: (admin) => keysAt(admin, 'undo/'),
    prepare: async () => `undo keys undo/ --at ${await take()}`,
    result: (old) => old,
    back: 'undo keys undo/',
  },
  'undo files': {
    place: () => filesAt('undo/'),
    prepare: async () => `undo files bucket/undo/ --at ${await take()}`,
    result: (old) => old,
    back: 'undo files bucket/undo/',
  },
  'undo files --from': {
    place: () => filesAt('from/'),
    async prepare() {
      await cluster.run(`backup init ${BACKUP}`)
      await cluster.run(`backup run ${BACKUP}`)
      return `undo files bucket/from/ --at 1 --from ${BACKUP}`
    },
    result: (old) => old,
    back: 'undo files bucket/from/',
  },
  'files rm --recursive': {
    place: () => filesAt('rm/'),
    prepare: () => 'files rm --recursive bucket/rm/',
    result: () => null,
  },
  'del --prefix': {
    place: (admin) => keysAt(admin, 'del/'),
    prepare: () => 'del --prefix del/',
    result: () => null,
  },
  import: {
    place: (admin) => keysAt(admin, 'import/'),
    prepare(old) {
      const lines = stored(old).map(([key, value]) =>
        JSON.stringify({ key: `import/${key}`, value }),
      )
      return `import ${fileOf([...lines, lines[7]].join('\n'))}`
    },
    result: (old, now) => old ?? now,
  },
  'import --namespace': {
    place: (admin) => keysAt(admin, 'kv/notes/'),
    prepare: (old) =>
      `import ${fileOf(JSON.stringify(stored(old).map(([key, value]) => ({ key, value }))))} --namespace notes`,
    result: (old, now) => old ?? now,
  },
}

for (const [title, { place: placeOf, prepare, result, back }] of Object.entries(CASES)) {
  test(`${title} leaves what is written after its plan`, () =>
    asAdmin(cluster.n(1), async (admin) => {
      const place = placeOf(admin)
      const names = upTo(place.count).map((at) => `${at}`.padStart(4, '0'))
      const readAll = async () =>
        new Map(await Promise.all(names.map(async (one) => [one, await place.read(one)] as const)))
      const writeAll = (valueAt: (at: number) => string | null | undefined) =>
        Promise.all(
          names.map(
            (one, at) => valueAt(at) === undefined || place.write(one, valueAt(at) ?? null),
          ),
        )
      // Of each five items, the mistake leaves one, deletes one, changes one and adds one.
      await writeAll((at) => (at % 5 < 3 ? 'old' : undefined))
      const old = await readAll()
      const command = await prepare(old)
      await writeAll((at) => [undefined, null, 'mistake', 'mistake', undefined][at % 5])

      for (const round of ['killed', 'repeated']) {
        // The repetition then has something to confirm, however far the first run has come.
        await place.write(`${names.at(-3)}`, 'mistake')
        const planned = await readAll()
        const written = new Map<string, string | null>()
        const write = async (at: number, value: string | null) => {
          const name = `${names[at]}`
          await place.write(name, value)
          // The delete of an absent item changes nothing.
          if (value !== null || planned.get(name) !== null) written.set(name, value)
        }
        const terminal = await ask(command)
        for (let at = 0; at < 10; at++) await write(at, at < 5 ? round : null)
        let isRunning = true
        const writer = (async () => {
          for (let count = 0; isRunning; count++)
            await write(names.length - 4 - (count % 10), `${round} ${count}`)
        })()
        let output = ''
        try {
          if (round === 'repeated') output = await agree(terminal)
          else {
            const [pid] = childrenOf(terminal.pid)
            const first = `${names[12]}`
            terminal.write('yes\r')
            await eventually(
              'the first change',
              async () => (await place.read(first)) !== 'mistake',
            )
            signalAll([Number(pid)], 'SIGKILL')
            await terminal.ended()
          }
        } finally {
          isRunning = false
          await writer
        }
        const now = await readAll()
        for (const [name, value] of written) assert.is(now.get(name), value, `${round}: ${name}`)
        if (round === 'killed') continue
        assert.match(output, /\d+ items have changed since the plan, and were left as they are/)
        const untouched = names.filter((one) => !written.has(one))
        for (const name of untouched)
          assert.is(now.get(name), result(old.get(name) ?? null, planned.get(name) ?? null), name)
        if (back === undefined) continue
        await cluster.run(`${back} --at ${/Point (\d+) has the state/.exec(output)?.[1]}`)
        for (const name of untouched) assert.is(await place.read(name), planned.get(name), name)
      }
    }))
}

test('a confirmed command takes the longest key and value, and passes over a lock', () =>
  asAdmin(cluster.n(1), async (admin) => {
    const key = 'lock'.padEnd(KEY_BYTES_MAX, 'k')
    const value = 'v'.repeat(VALUE_BYTES_MAX)
    await admin.put(key, 'short')
    await agree(await ask(`import ${fileOf(JSON.stringify({ key, value }))}`))
    const id = await take()
    await admin.lock('door', async ({ signal }) => {
      assert.match(await agree(await ask('del --prefix lock')), 'OK 1')
      assert.is((await admin.queues({ name: 'door' })).length, 1)
      assert.not(signal.aborted)
    })
    await cluster.run(`undo keys lockk --at ${id}`)
    assert.ok((await admin.get(key)) === value)
  }))

test('the plan of an undo says that a file becomes public again', async () => {
  await cluster.put('acl/open', 10, { 'x-amz-acl': 'public-read' })
  const id = await take()
  await cluster.run('bucket private bucket/acl/ --acls')
  assert.match(await cluster.run(`undo files bucket/acl/ --at ${id}`), 'Anybody can read 1 file')
})

test('the list calls a bucket private only while no file in it is public', async () => {
  const access = async () =>
    /^bucket +\d+ +[\d.]+ \w+ +(.*?) {2,}/m.exec(await cluster.run('bucket list'))?.[1]
  await cluster.run('bucket private bucket')
  assert.is(await access(), 'private')
  for (const name of ['a', 'b'])
    await cluster.put(`acl/${name}`, 10, { 'x-amz-acl': 'public-read' })
  assert.is(await access(), 'public: files with an ACL')
  await cluster.put('acl/b', 10)
  assert.is(await access(), 'public: files with an ACL')
  await cluster.put('acl/a', 10)
  assert.is(await access(), 'private')
})

test('beside a writer, the printed undo brings back all that a script has deleted', () =>
  asAdmin(cluster.n(1), async (admin) => {
    const kinds = {
      'del --prefix busy/': (name: string) => admin.put(`busy/${name}`, 'x'),
      'files rm --recursive bucket/busy/': (name: string) =>
        admin.files.put('bucket', `busy/${name}`, 'x'),
    }
    for (const [line, write] of Object.entries(kinds)) {
      let count = 0
      let isDone = false
      await write('first')
      const writing = (async () => {
        while (!isDone) await write(`${count++}`)
      })()
      const { stderr } = await raft([...line.split(' '), '--data', `${cluster.n(1).options.data}`])
      isDone = true
      await writing
      await cluster.run(/To undo this: .*(undo .*)/.exec(stderr)?.[1] ?? stderr)
      const left = line.startsWith('del')
        ? admin.list('busy/')
        : admin.files.list('bucket', { prefix: 'busy/' })
      assert.is((await Array.fromAsync<unknown>(left)).length, count + 1, line)
    }
  }))

test('a `del --prefix` that is refused for some keys deletes none', async () => {
  for (const key of ['part/a/1', 'part/b/1']) await cluster.run(`put ${key} x`)
  const token = (await cluster.run('user add bob --read part/ --write part/a/')).match(
    /user\.\S+/,
  )?.[0]
  const url = (await cluster.n(1).url()).replace('http', 'ws')
  const { code, stderr } = await raft([
    'del',
    '--prefix',
    'part/',
    '--connect',
    url,
    `--token=${token}`,
  ])
  assert.is(code, 5, stderr)
  assert.match(await cluster.run('list part/'), 'part/a/1')
})

test('a lease that has gained a key since the plan stays', () =>
  asAdmin(cluster.n(1), async (admin) => {
    const { lease } = await admin.grantLease(600_000)
    await admin.put('leased/1', '', { lease })
    const terminal = await ask(`lease revoke ${lease}`)
    await admin.put('leased/2', 'new', { lease })
    assert.match(await agree(terminal, 3), 'has 2 keys by now')
    assert.is(await admin.get('leased/2'), 'new')
  }))

/** Confirms the command and kills it, then repeats it. `write` runs all the while. */
async function besideWriter(
  { line, node, hasBegun }: { line: string; node: NodeProcess; hasBegun: () => Promise<unknown> },
  write: () => Promise<unknown>,
): Promise<void> {
  const terminal = await ask(line, node)
  const pids = childrenOf(terminal.pid)
  await write()
  let isRunning = true
  const writer = (async () => {
    for (; isRunning; await sleep(100)) await write()
  })()
  try {
    terminal.write('yes\r')
    await eventually(`the first change of ${line}`, hasBegun)
    signalAll(pids, 'SIGKILL')
    await terminal.ended()
    // The first run may have come to its end, and then the second finds nothing to do.
    const again = await raft([...line.split(' '), '--data', `${node.options.data}`])
    assert.ok([0, 3].includes(Number(again.code)), again.stderr)
  } finally {
    isRunning = false
    await writer
  }
}

test('a drain and a replacement keep what is uploaded meanwhile', async () => {
  const four = await DiskCluster.of([{}, {}, {}])
  await four.run('leader transfer n1')
  await four.add()
  await four.putMany(5)
  await four.until(({ disks }) => disks.length === 4)
  const node = four.n(1)
  const write = () => four.put(`during-${four.stored.size}`, 20_000)
  const isDraining = async () => (await node.status()).objects?.disks.some((one) => one.isDraining)
  await besideWriter({ line: 'layout drain n2', node, hasBegun: isDraining }, write)
  const isGone = async () => (await node.status()).members.every(({ name }) => name !== 'n3')
  await besideWriter({ line: 'members replace n3', node, hasBegun: isGone }, write)
  await Promise.all([four.n(2).kill(), four.n(3).kill()])
  await four.readAll()
  await Promise.all([node.kill(), four.n(4).kill()])
})

test('an app goes back only as it was planned', async () => {
  const [app] = (await startApps([BUILD])) as [AppNode]
  const project = ledgerProject()
  const all = () => app.until('all', undefined, 'ledger')
  const write = (number: number) => app.until(`${number}`, undefined, 'ledger')
  await app.raft('deploy', project)
  await app.raft('d1', 'migrate', project)
  await write(1)
  const command = `undo app ledger --at ${JSON.parse(await app.raft('points', 'take', '--json')).id}`
  await write(2)

  let terminal = await ask(command, app.node)
  await write(3)
  const refusal = await agree(terminal, 3)
  assert.equal(await all(), Array(4).fill([1, 2, 3]))
  await app.raft(...`${/raft-p2p (undo .* --yes)/.exec(refusal)?.[1]}`.split(' '))
  assert.equal(await all(), Array(4).fill([1]))

  await write(2)
  terminal = await ask(command, app.node)
  await app.raft('put', 'kv/ledger-NOTES/7', '7')
  assert.match(await agree(terminal), /1 item has changed since the plan.*\s+kv\/ledger-NOTES\/7/)
  assert.equal(await all(), [[1], [1], [1], [1, 7]])

  for (const line of [command, 'functions remove ledger', 'functions unset ledger SECRET']) {
    await app.setSecret('SECRET', 'old', 'ledger')
    terminal = await ask(line, app.node)
    await app.setSecret('SECRET', 'new', 'ledger')
    assert.match(await agree(terminal, 3), 'since the plan, so nothing was changed')
    assert.is(await app.until('secret', undefined, 'ledger'), 'new')
  }

  let last = 1
  const isPaused = async () => /functions start/.test(await app.raft('functions')) || last > 20
  await besideWriter({ line: 'd1 vacuum ledger', node: app.node, hasBegun: isPaused }, () =>
    write(++last),
  )
  assert.equal((await all())[0], upTo(last))
})

test.run()
