/** A small stateful app. `/BOOK?NOTE` adds a note to a Durable Object, and `/BOOK` lists them. */
import { projectOf } from '../functions/workerd/app-cluster.ts'

const CODE = `
import { DurableObject } from 'cloudflare:workers'

export class Book extends DurableObject {
  use(note) {
    const { kv } = this.ctx.storage
    if (note !== '') kv.put(note, true)
    return Array.from(kv.list(), ([key]) => key)
  }
}

export default {
  async fetch(request, env) {
    const { pathname, search } = new URL(request.url)
    const name = pathname.split('/').at(-1)
    if (name === 'secret') return Response.json(env.SECRET ?? null)
    return Response.json(await env.BOOKS.getByName(name).use(search.slice(1)))
  },
}`

/** Returns the folder of a new copy of the project. */
export function notesApp(name = 'stateful'): string {
  return projectOf(name, CODE, {
    durable_objects: { bindings: [{ name: 'BOOKS', class_name: 'Book' }] },
    migrations: [{ tag: 'v1', new_sqlite_classes: ['Book'] }],
  })
}
