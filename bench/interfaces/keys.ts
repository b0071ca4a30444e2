/** Keys, locks and the cluster's status. The peer is etcd. */
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { http, temporaryDirectory } from '../../test/support/process/harness.ts'
import { type Call, type Case, type Servers, SIZES, type Size } from './servers.ts'

const VALUE = { small: 'v'.repeat(37), large: randomBytes(600_000).toString('hex') }
const KEYS = { small: 3, large: 30_000 }
/** How many steps a transaction has, and how many lines a script. */
const STEPS = { small: 2, large: 120 }

const range = (count: number): number[] => [...Array(count).keys()]
const base64 = (text: string): string => Buffer.from(text).toString('base64')

export async function keyCases(servers: Servers): Promise<Case[]> {
  const { url, etcdUrl, db, etcd, raft, peer, dashboard } = servers
  const folder = temporaryDirectory()
  const firstRevision = { own: 0, peer: 0 }
  for (const size of SIZES) {
    await db.put(size, VALUE[size])
    await etcd.put(size).value(VALUE[size])
    for (let at = 0; at < KEYS[size]; at += 100) {
      const keys = range(Math.min(100, KEYS[size] - at)).map((one) => `${size}/${at + one}`)
      const { revision } = await db.txn({ do: keys.map((key) => ['put', key, VALUE.small]) })
      const puts = keys.map((key) => etcd.put(key).value(VALUE.small))
      const { header } = await etcd
        .if('none', 'Version', '==', 0)
        .then(...puts)
        .commit()
      firstRevision.own ||= revision
      firstRevision.peer ||= Number(header.revision)
    }
  }
  const etcdctl =
    (at: string, line: (size: Size) => string, input?: (size: Size) => string): Call =>
    (size) =>
      peer(`etcdctl --endpoints ${at} ${line(size)}`, input?.(size))
  const json = (path: string, body: object): Promise<unknown> =>
    http(etcdUrl, `/v3/kv/${path}`, { method: 'POST', body: JSON.stringify(body) })
  const steps = (size: Size): string[] => range(STEPS[size]).map((at) => `step/${at}`)
  const txn = (size: Size): string =>
    `{"then": ${JSON.stringify(steps(size).map((key) => ({ op: 'put', key, value: 'v' })))}}`
  const etcdLines: Record<string, [(size: Size) => string, ((size: Size) => string)?]> = {
    put: [(size) => `put ${size}`, (size) => VALUE[size]],
    get: [(size) => `get ${size}`],
    list: [(size) => `get --prefix ${size}/`],
    txn: [
      () => 'txn',
      (size) =>
        `\n${steps(size)
          .map((key) => `put ${key} v\n`)
          .join('')}\n\n`,
    ],
    lock: [(size) => `lock lock-${size} true`],
  }
  const ofEtcd = (name: string, at = etcdUrl): Call =>
    etcdctl(at, ...(etcdLines[name] as (typeof etcdLines)[string]))
  const listOverHttp = async (size: Size): Promise<void> => {
    for (let from = '', more = true; more;) {
      const page = JSON.parse((await http(url, `/v1/kv?prefix=${size}/${from}`)).text)
      more = page.more
      from = `&after=${page.items.at(-1).key}`
    }
  }
  const watchEtcd = async (size: Size): Promise<void> => {
    const watcher = etcd.watch().prefix(`${size}/`).startRevision(`${firstRevision.peer}`).watcher()
    let count = 0
    await new Promise<void>((resolve) =>
      watcher.on('put', () => ++count === KEYS[size] && resolve()),
    )
    await watcher.cancel()
  }
  const watchOwn = async (size: Size): Promise<void> => {
    let count = 0
    for await (const _ of db.watch(`${size}/`, { from: firstRevision.own }))
      if (++count === KEYS[size]) break
  }
  const inTurn =
    (call: () => Promise<unknown>): Call =>
    async (size) => {
      for (const _ of steps(size)) await call()
    }
  return [
    ['command: put', (size) => raft(`put ${size} -`, VALUE[size]), ofEtcd('put')],
    ['command: get', (size) => raft(`get ${size}`), ofEtcd('get')],
    ['command: list', (size) => raft(`list ${size}/`), ofEtcd('list')],
    ['command: txn', (size) => raft('txn', txn(size)), ofEtcd('txn')],
    ['command: lock', (size) => raft(`lock ${size} -- true`), ofEtcd('lock')],
    [
      'command: watch',
      (size) => raft(`watch ${size}/ --from ${firstRevision.own} --limit ${KEYS[size]}`),
    ],
    ['command: export', (size) => raft(`export --prefix ${size}/`), ofEtcd('list')],
    ['command: status', () => raft('status'), etcdctl(etcdUrl, () => 'endpoint status')],
    [
      'command: snapshot save',
      () => raft(`snapshot save ${join(folder, randomBytes(4).toHex())}`),
      etcdctl(etcdUrl, () => `snapshot save ${join(folder, 'etcd')}`),
    ],
    [
      'REPL: PUT',
      (size) =>
        raft(
          'repl',
          steps(size)
            .map((key) => `PUT ${key} v\n`)
            .join(''),
        ),
    ],
    ['REPL: LIST', (size) => raft('repl', `LIST ${size}/\n`), ofEtcd('list')],
    [
      'library: put',
      (size) => db.put(size, VALUE[size]),
      (size) => etcd.put(size).value(VALUE[size]).exec(),
    ],
    ['library: get', (size) => db.get(size), (size) => etcd.get(size).string()],
    [
      'library: list',
      (size) => Array.fromAsync(db.list(`${size}/`)),
      (size) => etcd.getAll().prefix(`${size}/`).strings(),
    ],
    ['library: watch', watchOwn, watchEtcd],
    [
      'library: lock',
      inTurn(() => db.lock('lock', async () => {})),
      inTurn(() => etcd.lock('lock').do(() => {})),
    ],
    [
      'HTTP: put',
      (size) => http(url, `/v1/kv/${size}`, { method: 'PUT', body: VALUE[size] }),
      (size) => json('put', { key: base64(size), value: base64(VALUE[size]) }),
    ],
    [
      'HTTP: get',
      (size) => http(url, `/v1/kv/${size}`),
      (size) => json('range', { key: base64(size) }),
    ],
    [
      'HTTP: list',
      listOverHttp,
      (size) => json('range', { key: base64(`${size}/`), range_end: base64(`${size}0`) }),
    ],
    ...Object.keys(etcdLines).map(
      (name): Case => [`etcd's API: ${name}`, ofEtcd(name, url), ofEtcd(name)],
    ),
    [
      'dashboard: list keys',
      async (size) => {
        const page = await dashboard('Keys')
        await page.getByLabel('Prefix or key').fill(`${size}/`)
        await page.getByText(`${size}/1`, { exact: true }).waitFor()
      },
    ],
    [
      'command: export and import',
      async (size) => raft('import', await raft(`export --prefix ${size}/`)),
    ],
  ]
}
