/** An app that runs the SQL of its callers, and what the tests of this folder ask of its bucket. */

import { gunzipSync } from 'node:zlib'
import * as assert from 'uvu/assert'
import { getFile, listFiles } from '../../../../functions/workerd/files.ts'
import { SYSTEM_PREFIX } from '../../../../protocol/alarm-index.ts'
import { BUILD } from '../../../support/process/disk-cluster.ts'
import type { NodeOptions } from '../../../support/process/harness.ts'
import { asAdmin } from '../../../support/process/s3-cluster.ts'
import { type AppNode, projectOf, startApps } from '../workerd/app-cluster.ts'

const CODE = `import { DurableObject } from 'cloudflare:workers'
export class Box extends DurableObject {
  call(method, ...args) { return this.ctx.storage[method](...args) }
  alarm() {}
}
export default {
  async fetch(request, env) {
    const { pathname, search } = new URL(request.url)
    const [verb, args] = [pathname.split('/').at(-1), JSON.parse(decodeURIComponent(search.slice(1)))]
    if (verb === 'download') return new Response((await env.FILES.get(...args)).body)
    const verbs = {
      ping() {},
      sql: (text) => env.DB.prepare(text).raw(),
      async repeat(text, times) { while (times-- > 0) await env.DB.prepare(text).run() },
      batch: (...texts) => env.DB.batch(texts.map((one) => env.DB.prepare(one))),
      upload: (key, options) => env.FILES.put(key, request.body, options),
      r2: (method, ...rest) => env.FILES[method](...rest),
      box: (name, ...rest) => env.BOXES.getByName(name).call(...rest),
    }
    try {
      return Response.json((await verbs[verb](...args)) ?? null)
    } catch (error) {
      return new Response(error.message, { status: 500 })
    }
  },
  scheduled: (_, env) => env.DB.exec("INSERT INTO notes VALUES ('tick')"),
}`

export const BOXES = {
  durable_objects: { bindings: [{ name: 'BOXES', class_name: 'Box' }] },
  migrations: [{ tag: 'v1', new_sqlite_classes: ['Box'] }],
}

/** The nodes are of TEST_RELEASE, if that is set. */
export async function startNodes(...all: NodeOptions[]) {
  return (await startApps(all.map((one) => ({ ...BUILD, ...one })))) as [AppNode, AppNode, AppNode]
}

export function sqlApp(name: string, database: object = { database_name: name }, config = {}) {
  return projectOf(name, CODE, { d1_databases: [{ binding: 'DB', ...database }], ...config })
}

export function call(verb: string, ...args: unknown[]): string {
  return `${verb}?${encodeURIComponent(JSON.stringify(args))}`
}

export function series(count: number): string {
  return `WITH RECURSIVE n (at) AS (SELECT 1 UNION ALL SELECT at + 1 FROM n LIMIT ${count})`
}

/** Returns the error of a command that must fail. */
export async function refusal(app: AppNode, ...args: string[]): Promise<string> {
  const { code, stderr } = await app.attempt(args)
  assert.is.not(code, 0, args.join(' '))
  return stderr
}

export async function databaseFiles({ node }: AppNode, name: string) {
  const all = await asAdmin(node, (admin) =>
    listFiles(admin, { bucket: `fn-${name}`, key: 'v1/do/' }),
  )
  return all.filter(({ key }) => !key.endsWith('.json') && !key.startsWith(SYSTEM_PREFIX))
}

/** Returns the unpacked content of all snapshots and logs. */
export async function storedContent(app: AppNode, name: string): Promise<Buffer> {
  const files = await databaseFiles(app, name)
  const packed = await asAdmin(app.node, (admin) =>
    Promise.all(files.map(({ key }) => getFile(admin, { bucket: `fn-${name}`, key }))),
  ).catch((error) => (error.code === 'not-found' ? null : Promise.reject(error)))
  return packed ? Buffer.concat(packed.map((one) => gunzipSync(one))) : storedContent(app, name)
}
