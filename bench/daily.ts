/**
 * What the daily jobs cost on one node, for libraries of several sizes. After `npm run build`:
 *
 *   unshare -rn sh -c 'ip link set lo up && npx tsx bench/daily.ts'
 *
 *   --files LIST     the sizes of the libraries; by default 1500,18000,180000
 *   --against LIST   `peers` for rclone with MinIO and restic, the default, and the last release
 *   --skip LIST      leaves out the jobs that begin with these words: get, backup, restore
 *
 * A library is a folder of photos of 17 kB, the least that takes a chunk. The largest needs 13 GB
 * of disk for each side, and about an hour. Nothing leaves this machine.
 */
import { randomBytes } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { alignedLines } from '../base/text/columns.ts'
import { cleanUp, temporaryDirectory } from '../test/support/process/harness.ts'
import { COST_HEADS, costOf } from './daily/cost.ts'
import { type Folders, type Job, type Side, startSide } from './daily/sides.ts'
import { requireNamespace } from './objects/minio.ts'

const PHOTO_BYTES = 17_000
const PHOTOS_PER_FOLDER = 500
const NEW_PHOTOS = 200
/** A command does not trust the times of a file that has changed just now. */
const SETTLE_MS = 3000

/** Each job finds what those before it have left. One in brackets only prepares the next. */
const JOBS: readonly (Job | readonly [Job])[] = [
  'put',
  'put, unchanged',
  'get',
  'get, unchanged',
  'put of a one-file folder',
  'backup',
  'backup, nothing new',
  'restore',
  ['point'],
  ['put of new files'],
  'point',
  ['delete of one file'],
  'undo of one file',
]

process.env.RAFT_P2P_DHT = 'private'
const { values } = parseArgs({
  options: {
    files: { type: 'string', default: '1500,18000,180000' },
    skip: { type: 'string', default: '' },
    against: { type: 'string', default: 'peers' },
  },
})
// The bytes that are sent are those of all of `lo`.
requireNamespace()

function photosIn(count: number, name: string): string {
  const root = temporaryDirectory()
  for (let at = 0; at < count; at++) {
    const folder = join(root, `${name}-${Math.floor(at / PHOTOS_PER_FOLDER)}`)
    mkdirSync(folder, { recursive: true })
    writeFileSync(join(folder, `${at}.jpg`), randomBytes(PHOTO_BYTES))
  }
  return root
}

async function compare(count: number): Promise<void> {
  const one = temporaryDirectory()
  writeFileSync(join(one, 'note.txt'), 'a note')
  const folders: Folders = {
    library: photosIn(count, 'album'),
    added: photosIn(NEW_PHOTOS, 'new'),
    one,
    deleted: 'album-0/0.jpg',
  }
  const sides: Side[] = []
  for (const name of ['this', ...values.against.split(',').filter(Boolean)])
    sides.push(await startSide(name, folders))
  const rows: string[][] = []
  for (const entry of JOBS) {
    const job = typeof entry === 'string' ? entry : entry[0]
    if (values.skip.split(',').includes(job.split(',')[0] as string)) continue
    await sleep(SETTLE_MS)
    for (const side of sides) {
      const work = side.jobs[job]
      const cost = work && (await costOf(side, work))
      if (cost && job === entry) rows.push([job, side.name, ...cost])
    }
  }
  console.log(`\n${count} files\n${alignedLines(['JOB', 'SIDE', ...COST_HEADS], rows).join('\n')}`)
}

for (const count of values.files.split(',').map(Number)) await compare(count).finally(cleanUp)
