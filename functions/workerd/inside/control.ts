/**
 * Runs inside workerd beside a function, and answers the host: pings, triggers and requests for a
 * database.
 */

interface Env {
  readonly APP: {
    scheduled(event: { cron: string; scheduledTime: Date }): Promise<{ outcome: string }>
    changed(event: unknown): Promise<unknown>
  }
  readonly D1: { locate(place: unknown): Promise<void> }
  readonly DATABASE: { getByName(name: string): { readonly fetch: typeof fetch } }
}

async function answer(request: Request, { APP, D1, DATABASE }: Env): Promise<Response> {
  const { pathname, searchParams } = new URL(request.url)
  if (pathname === '/d1') return DATABASE.getByName(searchParams.get('name') ?? '').fetch(request)
  if (pathname === '/locate') await D1.locate(await request.json())
  if (pathname === '/changed') await APP.changed(await request.json())
  if (pathname === '/scheduled') {
    const { cron, scheduledTime } = await request.json()
    const { outcome } = await APP.scheduled({ cron, scheduledTime: new Date(scheduledTime) })
    if (outcome !== 'ok') return new Response(outcome, { status: 500 })
  }
  return new Response()
}

export default {
  fetch: (request: Request, env: Env): Promise<Response> =>
    answer(request, env).catch((error) => new Response(`${error}`, { status: 500 })),
}
