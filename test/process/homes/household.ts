/** What the people in the homes do: they upload photos, use an app, and keep asking. */
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually } from '../../support/process/harness.ts'
import { projectOf } from '../functions/workerd/app-cluster.ts'
import type { Bucket, Home, Town } from './three-homes.ts'

export const PHOTO_BYTES = 4e6
export const ASSET = 'a'.repeat(4096)

const APP = `export default {
  async fetch(request, { DB }) {
    const what = new URL(request.url).pathname.split('/').at(-1)
    if (what === 'init') await DB.exec('create table if not exists notes (text)')
    if (what === 'write') await DB.prepare('insert into notes values (1)').run()
    let count
    for (let left = what === 'page' ? 10 : 1; left > 0; left--)
      count = await DB.prepare('select count(*) n from notes').first('n')
    return Response.json(count)
  },
}`

/**
 * Deploys `notes`, whose database the first home owns. `/notes/read`, `/notes/write` and
 * `/notes/page`, which makes ten queries, return the number of rows. `/notes/a.txt` is an asset.
 */
export async function deployNotes(homes: readonly [Home, ...Home[]]): Promise<void> {
  const config = {
    assets: { directory: 'public' },
    d1_databases: [{ binding: 'DB', database_name: 'main' }],
  }
  const folder = projectOf('notes', APP, config, { 'public/fn/notes/a.txt': ASSET })
  await homes[0].run(['deploy', folder])
  for (const home of homes)
    await eventually('the app', () => home.app('/notes/init').catch(() => sleep(250, false)))
}

/** Uploads new photos, and returns them by key. It rejects if one is refused. */
export async function upload(
  bucket: Bucket,
  { count, atOnce = 4 }: { readonly count: number; readonly atOnce?: number },
): Promise<Map<string, Buffer>> {
  const photos = new Map<string, Buffer>()
  const sendRest = async (): Promise<void> => {
    while (photos.size < count) {
      const key = randomBytes(8).toString('hex')
      const body = randomBytes(PHOTO_BYTES)
      photos.set(key, body)
      await bucket('PUT', key, body)
    }
  }
  await Promise.all(Array.from({ length: atOnce }, sendRest))
  return photos
}

/** Returns the bytes that each uplink has carried during the work. */
export async function sentDuring({ lines }: Town, work: () => Promise<unknown>): Promise<number[]> {
  const before = await lines.uplinks()
  await work()
  return (await lines.uplinks()).map(({ bytes }, at) => bytes - (before[at]?.bytes ?? 0))
}

/** Repeats a call with pauses. The result stops that, and returns what the calls gave. */
export function repeat<T>(
  call: () => Promise<T>,
  pauseMs = 200,
): () => Promise<{ readonly results: T[]; readonly failures: string[] }> {
  const seen = { results: [] as T[], failures: [] as string[] }
  let isOn = true
  const loop = (async () => {
    while (isOn) {
      await call().then(
        (result) => seen.results.push(result),
        (error) => seen.failures.push(`${error} ${error.cause ?? ''}`),
      )
      // The timer must not keep a test alive that has failed before it could stop the loop.
      await sleep(pauseMs, null, { ref: false })
    }
  })()
  return async () => {
    isOn = false
    await loop
    return seen
  }
}
