/**
 * Runs inside workerd beside a function, and answers the host: pings, triggers and requests for a
 * database.
 */
import unsafe from 'workerd:unsafe'

interface Env {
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

async function answer(request: Request, env: Env): Promise<Response> {
  const { APP, D1, DATABASE, WORKFLOWS } = env
  const { pathname, search, searchParams } = new URL(request.url)
  if (pathname === '/d1') return DATABASE.getByName(searchParams.get('name') ?? '').fetch(request)
  if (pathname === '/ping' || pathname === '/start')
    return new Response(await reportOf(env, pathname + search))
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
