/**
 * An app that writes each number to D1, a Durable Object, R2 and KV, in that order. So at any
 * instant the four hold the numbers from 1 on, and differ by at most the last one.
 */
import { projectOf } from '../functions/workerd/app-cluster.ts'

const CODE = `import { DurableObject } from 'cloudflare:workers'
export class Book extends DurableObject {
  add(n) { this.ctx.storage.kv.put(String(n), crypto.getRandomValues(new Uint8Array(20000))) }
  numbers() { return Array.from(this.ctx.storage.kv.list(), ([n]) => n) }
}
export default {
  async fetch(request, env) {
    const [book, n] = [env.BOOK.getByName('book'), new URL(request.url).pathname.split('/').pop()]
    if (n === 'secret') return Response.json(env.SECRET ?? null)
    if (n !== 'all') {
      await env.DB.prepare('INSERT OR REPLACE INTO numbers VALUES (?, randomblob(20000))').bind(Number(n)).run()
      await book.add(n)
      await env.FILES.put(n, n.padEnd(20000))
      await env.NOTES.put(n, n)
      return Response.json(true)
    }
    const files = []
    for (const { key } of (await env.FILES.list()).objects) files.push(await (await env.FILES.get(key)).text())
    const all = [
      (await env.DB.prepare('SELECT n FROM numbers').raw()).flat(),
      await book.numbers(),
      files,
      (await env.NOTES.list()).keys.map(({ name }) => name),
    ]
    return Response.json(all.map((one) => one.map(Number).sort((a, b) => a - b)))
  },
}`

export function ledgerProject(): string {
  const config = {
    durable_objects: { bindings: [{ name: 'BOOK', class_name: 'Book' }] },
    migrations: [{ tag: 'v1', new_sqlite_classes: ['Book'] }],
    d1_databases: [{ binding: 'DB', database_name: 'ledger' }],
    r2_buckets: [{ binding: 'FILES', bucket_name: 'files' }],
    kv_namespaces: [{ binding: 'NOTES' }],
  }
  return projectOf('ledger', CODE, config, {
    'migrations/1.sql': 'CREATE TABLE numbers (n INTEGER PRIMARY KEY, ballast)',
  })
}

export const upTo = (last: number): number[] => Array.from({ length: last }, (_, at) => at + 1)
