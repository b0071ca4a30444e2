/**
 * Runs inside workerd beside a function, and answers the host: pings, triggers and requests for a
 * database.
 */
import unsafe from 'workerd:unsafe'

interface Namespace {
  idFromName(name: string): object
  idFromString(id: string): object
  get(id: object): { raftP2pOpen(): Promise<unknown> }
}

interface Env {
  readonly [namespace: `objects:${number}`]: Namespace
  readonly REPORT?: { readonly fetch: typeof fetch }
  readonly WORKFLOWS?: { readonly fetch: typeof fetch }
  readonly APP: {
    scheduled(event: { cron: string; scheduledTime: Date }): Promise<{ outcome: string }>
    changed(event: unknown): Promise<unknown>
  }
  readonly D1?: {
    locate(place: unknown): Promise<void>
    setMoving(isMoving: boolean): Promise<void>
  }
  readonly DATABASE: { getByName(name: string): { readonly fetch: typeof fetch } }
}

const REPORT_MS = 100

async function reportOf({ REPORT }: Env, path = '/'): Promise<string> {
  return (await REPORT?.fetch(`http://report${path}`))?.text() ?? '{}'
}

/**
 * Streams a report at each interval. A stopping process accepts no new connection, so it cannot be
 * pinged, but it serves the open ones until they end.
 */
function reports(env: Env): ReadableStream {
  return new ReadableStream({
    async pull(stream) {
      stream.enqueue(new TextEncoder().encode(`${await reportOf(env)}\n`))
      await new Promise((resolve) => setTimeout(resolve, REPORT_MS))
    },
  })
}

/** Opens an object without calling it, and returns false if no namespace has that id. */
async function open(env: Env, id: string, name: string): Promise<boolean> {
  for (let at = 0; ; at++) {
    const namespace = env[`objects:${at}`]
    if (namespace === undefined) return false
    const named = namespace.idFromName(name)
    const own = `${named}` === id ? named : idIn(namespace, id)
    if (own === null) continue
    // No object has this method, but workerd must open the object to find that out.
    await namespace
      .get(own)
      .raftP2pOpen()
      .catch(() => {})
    return true
  }
}

function idIn(namespace: Namespace, id: string): object | null {
  try {
    return namespace.idFromString(id)
  } catch {
    return null
  }
}

async function answer(request: Request, env: Env): Promise<Response> {
  const { APP, D1, DATABASE, WORKFLOWS } = env
  const { pathname, search, searchParams } = new URL(request.url)
  if (pathname === '/d1') return DATABASE.getByName(searchParams.get('name') ?? '').fetch(request)
  if (pathname === '/ping' || pathname === '/start')
    return new Response(await reportOf(env, pathname + search))
  if (pathname === '/open')
    return Response.json(await open(env, search.slice(1), await request.text()))
  if (pathname === '/reports') return new Response(reports(env))
  if (pathname === '/close-workflows') await WORKFLOWS?.fetch('http://leave/')
  if (pathname === '/reset-objects') await unsafe.abortAllDurableObjects()
  if (pathname === '/locate') await D1?.locate(await request.json())
  if (pathname === '/moving') await D1?.setMoving(await request.json())
  if (pathname === '/changed') await APP.changed(await request.json())
  if (pathname === '/scheduled') {
    const { cron, scheduledTime } = await request.json()
    const { outcome } = await APP.scheduled({ cron, scheduledTime: new Date(scheduledTime) })
    if (outcome !== 'ok') return new Response(outcome, { status: 500 })
  }
  return new Response()
}

/** The Cache API's backend for a function without a cache (unused-cache.ts). It stores nothing. */
export const noCache = {
  async fetch(request: Request): Promise<Response> {
    await request.body?.pipeTo(new WritableStream())
    if (request.method === 'GET')
      return new Response(null, { status: 504, headers: { 'cf-cache-status': 'MISS' } })
    return new Response(null, { status: request.method === 'PUT' ? 204 : 404 })
  },
}

export default {
  fetch: (request: Request, env: Env): Promise<Response> =>
    answer(request, env).catch((error) => new Response(`${error}`, { status: 500 })),
}
