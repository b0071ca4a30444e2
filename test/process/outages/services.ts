/**
 * The columns of the table. Each probe resolves if it works, and rejects with what a user is told.
 */
import { randomBytes } from 'node:crypto'
import * as assert from 'uvu/assert'
import type { Held } from '../../../client/coordination/locks.ts'
import { eventually, http, temporaryDirectory } from '../../support/process/harness.ts'
import type { RawRequest } from '../../support/process/s3-cluster.ts'
import { call } from '../functions/databases/sql-app.ts'
import { type Fleet, SITE_PORT } from './fleet.ts'

/** The probes run in a condition, after a restart in it, and after it. */
export const PHASES = ['during', 'restarted', 'after'] as const
export type Phase = (typeof PHASES)[number]

const PHOTO = randomBytes(100_000)

/** What the probes of one condition read, delete and undo. */
export class Stock {
  readonly fleet: Fleet
  readonly target = temporaryDirectory()
  point = ''
  held!: Held
  release = (): void => {}

  constructor(fleet: Fleet) {
    this.fleet = fleet
  }

  async fill(): Promise<void> {
    const { db, first } = this.fleet
    const store = (path: string, body: Buffer) =>
      eventually(
        path,
        async () => (await this.fleet.s3({ method: 'PUT', path, body })).status === 200,
      )
    await db.deleteRange({ prefix: 'new/' })
    // On a full disk the points of earlier conditions would be evicted, and this one with them.
    await first.app.attempt(['points', 'remove', 'all', '--yes'])
    await store('/bucket/photo', PHOTO)
    await db.put('key', 'value')
    await first.app.raft('backup', 'init', this.target, '--no-encryption')
    for (const phase of PHASES) {
      await store(`/bucket/old-${phase}`, PHOTO.subarray(0, 20_000))
      await Promise.all([db.put(`old/${phase}`, ''), db.put(`undo/${phase}`, 'right')])
    }
    this.point = `${JSON.parse(await first.app.raft('points', 'take', '--json')).id}`
    for (const phase of PHASES) await db.put(`undo/${phase}`, 'wrong')
    this.held = await new Promise<Held>((resolve, reject) => {
      const hold = (held: Held) =>
        new Promise<void>((release) => {
          this.release = release
          resolve(held)
        })
      db.lock(`held-${this.point}`, hold, { ttlMs: 600_000 }).catch(reject)
    })
    // A lease's first renewal is logged, and the later ones are not.
    await db.keepLease(this.held.lease)
  }

  async s3(request: RawRequest): Promise<Buffer> {
    const { status, body } = await this.fleet.s3(request)
    if (status >= 300) throw new Error(`${status} ${body}`)
    return body
  }

  async run(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.fleet.first.app.attempt(args)
    if (code !== 0) throw new Error(`exit code ${code}: ${stderr}`)
    return stdout
  }
}

async function visit(url: string, path: string): Promise<string> {
  const { status, text } = await http(url, path, { signal: AbortSignal.timeout(60_000) })
  if (status !== 200) throw new Error(`${status} ${text}`)
  return text
}

type Probe = (stock: Stock, phase: Phase) => Promise<unknown>

export const SERVICES: Record<string, Record<string, Probe>> = {
  keys: {
    read: async ({ fleet }) => assert.is(await fleet.db.get('key'), 'value'),
    'stale read': async ({ fleet }) =>
      assert.is(await fleet.db.get('key', { consistency: 'stale' }), 'value'),
    write: ({ fleet }, phase) => fleet.db.put(`new/${phase}`, 'n'.repeat(50_000)),
    delete: ({ fleet }, phase) => fleet.db.delete(`old/${phase}`),
  },
  files: {
    read: async (stock) => assert.ok(PHOTO.equals(await stock.s3({ path: '/bucket/photo' }))),
    'stale read': async (stock) =>
      assert.match(await stock.run('files', 'ls', 'bucket', '--stale'), 'photo'),
    write: (stock) => stock.s3({ method: 'PUT', path: '/bucket/new', body: randomBytes(300_000) }),
    delete: (stock, phase) => stock.s3({ method: 'DELETE', path: `/bucket/old-${phase}` }),
  },
  locks: {
    held: async ({ fleet, held }) => {
      await fleet.db.keepLease(held.lease)
      held.signal.throwIfAborted()
    },
    new: ({ fleet, point }, phase) =>
      fleet.db.lock(`${point}-${phase}`, () => {}, { waitMs: 10_000 }),
  },
  site: {
    site: async (stock) => {
      const url = await stock.fleet.first.machine.door(SITE_PORT)
      assert.is(await visit(url, '/page.txt'), 'static')
      assert.is(await visit(url, '/other'), 'computed')
    },
  },
  database: {
    database: ({ fleet }) =>
      visit(
        fleet.first.app.url,
        `/fn/app/${call('sql', 'INSERT INTO notes VALUES (randomblob(3000))')}`,
      ),
  },
  logs: {
    logs: async (stock) => assert.match(await stock.run('functions', 'logs', 'site'), 'is ready'),
  },
  status: {
    status: async ({ fleet: { first } }) => {
      const { stdout } = await first.app.attempt(['status'])
      assert.match(stdout, 'n1')
      assert.not.match(stdout, /is\s+in\s+the\s+way/)
      for (const path of ['/', '/v1/status'])
        assert.is((await http(await first.app.node.url(), path)).status, 200, path)
    },
  },
  undo: {
    undo: async (stock, phase) => {
      await stock.run('undo', 'keys', `undo/${phase}`, '--at', stock.point, '--yes')
      assert.is(await stock.fleet.db.get(`undo/${phase}`), 'right')
    },
  },
  backup: {
    backup: (stock) => stock.run('backup', 'run', stock.target, '--no-encryption'),
  },
}
