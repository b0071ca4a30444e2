/** Runs each case through each front end, and compares what they answer and what they change. */
import { randomBytes } from 'node:crypto'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { administer, type Client, connect, type Loss } from '../../../client/node.ts'
import {
  ADMIN_TABLE,
  PUBLIC_NAMES,
  type PublicName,
  routeOf,
} from '../../../protocol/admin/table.ts'
import {
  agreed,
  cleanUp,
  eventually,
  http,
  NodeProcess,
  raft,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { CASES } from './cases.ts'

/** `user` is a named user that may write the cases' bucket. */
const RANKS = { read: 0, user: 1, write: 1, admin: 2 }
type Role = keyof typeof RANKS

interface Outcome {
  readonly code?: string
  readonly message?: string
  // biome-ignore lint/suspicious/noExplicitAny: each operation has its own.
  readonly result?: any
}

/** These differ from one call to the next. */
const FLEETING =
  /^(token|createdMs|atMs|configIndex|id|blob|size|snapshotBytes|fingerprint|roomBytes|capacityBytes)$/
const steady = (value: unknown) =>
  JSON.stringify(value, (key, one) => (FLEETING.test(key) ? typeof one : one), 1)

/** With `cli` the nodes are of that release. */
export function compareFrontEnds(
  roles: readonly Role[],
  cli?: string,
  leftOut: readonly PublicName[] = [],
): void {
  const test = suite('front ends')
  const tokens = {} as Record<Role, string>
  const clients = {} as Record<Role, Client>
  const env = { RAFT_P2P_DATA_ROOT: temporaryDirectory() }
  let url = ''
  let db: Client

  test.before(async () => {
    const nodes = ['n1', 'n2', 'n3'].map(
      (name) =>
        new NodeProcess({
          args: ['--name', name, '--restore-points', '2s:2s'],
          ...(cli && { cli }),
        }),
    )
    await agreed(nodes)
    url = await (nodes[0] as NodeProcess).url()
    db = await connect(url, { topic: TOPIC, role: 'admin', followLeader: false })
    await administer(db, 'buckets.create', { bucket: 'photos' })
    await db.files.put('photos', 'a', randomBytes(300_000))
    await eventually('a point and all copies', async () => {
      const { points, objects } = await db.status()
      return Boolean(points?.count) && objects?.missingCopies === 0
    })
    await CASES['config.set'].prepare?.(db)
    await eventually('one point', async () => (await db.status()).points?.count === 1)
    for (const role of roles) {
      const { token } = await (role === 'user'
        ? administer(db, 'users.add', { name: 'user', write: [{ bucket: 'trial' }] })
        : administer(db, 'token', { role }))
      tokens[role] = token
      clients[role] = await connect(url, { token, followLeader: false })
    }
  })
  test.after(() => {
    for (const client of [db, ...Object.values(clients)]) client?.close()
    return cleanUp()
  })

  const observe = async () =>
    steady([
      await administer(db, 'users.list'),
      await administer(db, 'buckets.list'),
      (await administer(db, 'points.list')).length,
      await administer(db, 'config.get'),
      (await db.status()).members.map(({ role }) => role),
    ])

  const send = {
    library: (name: PublicName, role: Role, args: object): Promise<Outcome> =>
      administer(clients[role], name, args as never).then(
        (result) => ({ result }),
        ({ code, message }) => ({ code, message }),
      ),
    async http(name: PublicName, role: Role, args: object): Promise<Outcome> {
      const [method, path] = routeOf(name)
      const headers = { authorization: `Bearer ${tokens[role]}` }
      const body = method === 'GET' ? null : JSON.stringify(args)
      const { status, text } = await http(url, path, { method, headers, body })
      const result = JSON.parse(text)
      return status === 200 ? { result } : { code: result.code, message: result.detail }
    },
    async command(name: PublicName, role: Role, words: string): Promise<Outcome> {
      const line = `${ADMIN_TABLE[name].command} ${words} --json --connect ${url} --token=${tokens[role]}`
      const { code, stdout } = await raft(line.split(/ +/), { env })
      return code === 0 ? { result: JSON.parse(stdout) } : JSON.parse(stdout)
    },
  }

  async function compare(name: PublicName, role: Role, dryRun: boolean): Promise<void> {
    const row = ADMIN_TABLE[name]
    const { prepare, use, loses, refusal, changes, printed, ...fixed } = CASES[name]
    const code = RANKS[role] < RANKS[row.role] ? 'unauthorised' : refusal
    let first: (Outcome & { after: string }) | undefined
    for (const end of ['library', 'http', 'command'] as const) {
      if (end === 'command' && fixed.words === null) continue
      const where = `${name}${dryRun ? ', dry' : ''}, ${role}, ${end}`
      await prepare?.(db)
      const { args = {}, words = '' } = (await use?.(db)) ?? fixed
      const before = await observe()
      const got = await (end === 'command'
        ? send.command(name, role, `${words}${dryRun ? ' --dry-run' : ''}`)
        : send[end](name, role, { ...args, ...(dryRun && { dryRun }) }))
      const after = await observe()
      first ??= { ...got, after }
      assert.is(got.code, code, `${where}: ${got.message}`)
      assert.is(after, first.after, `${where}: the same effect`)
      assert.is(after !== before, Boolean(changes && !dryRun && !code), `${where}: a change`)
      if (code) {
        if (code === refusal) assert.is(got.message, first.message, where)
      } else if (dryRun) {
        const { losses = [] } = got.result
        assert.equal(
          losses.map(({ kind }: Loss) => kind),
          loses,
          `${where}: ${steady(losses)}`,
        )
        assert.equal(losses, first.result.losses, where)
      } else if (end !== 'command' || printed) {
        const result = end === 'command' ? printed?.(got.result) : got.result
        assert.ok(row.result.fits(result), `${where}: ${steady(result)}`)
        assert.is(steady(result), steady(first.result), where)
      }
    }
  }

  for (const name of PUBLIC_NAMES.filter((one) => !leftOut.includes(one))) {
    test(name, async () => {
      const { loses, isOnlyTried } = CASES[name]
      if (ADMIN_TABLE[name].hasPlan) assert.ok(loses, 'the case must name its losses')
      for (const role of roles) {
        if (loses) await compare(name, role, true)
        if (!isOnlyTried || role !== 'admin') await compare(name, role, false)
      }
    })
  }

  test('a dry run that is mistyped, misplaced or not offered is refused, and changes nothing', async () => {
    await CASES['buckets.remove'].prepare?.(db)
    const before = await observe()
    for (const [name, args, message] of [
      [
        'buckets.remove',
        { bucket: 'trial', dryrun: true },
        /^"dryrun" is unknown here; this takes bucket, dryRun$/,
      ],
      [
        'buckets.remove',
        { bucket: 'trial', dryRun: 'yes' },
        /^"dryRun" must be true or false, but is "yes"$/,
      ],
      ['buckets.create', { bucket: 'other', dryRun: true }, /^"dryRun" is unknown here/],
      ['buckets.remove', { bucket: 'photos', dryRun: true }, /^only an empty bucket/],
    ] as const) {
      for (const end of [send.library, send.http])
        assert.match(`${(await end(name, 'admin', args)).message}`, message)
    }
    const misplaced = administer(db, 'buckets.remove', { bucket: 'trial' }, {
      dryRun: true,
    } as never)
    assert.match(await misplaced.then(String, String), /must be among the arguments/)
    assert.match(await administer(db, 'stop' as never).then(String, String), /must be one of/)
    assert.is(await observe(), before)
  })

  test.run()
}
