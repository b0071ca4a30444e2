/** `undo app` of a site whose assets are files. No host runs, so the site is only stored. */
import { randomBytes } from 'node:crypto'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { encodeJson } from '../../../base/json.ts'
import type { Client } from '../../../client/client.ts'
import { deleteFilesExcept } from '../../../functions/store/blob-files.ts'
import { idOfBlob, loadBlob } from '../../../functions/store/blobs.ts'
import { lastStarted, noteStarted } from '../../../functions/store/last-started.ts'
import { keyOf, NO_BINDINGS } from '../../../functions/store/record.ts'
import { addVersion, keptRecords, presentOf } from '../../../functions/store/versions.ts'
import { accessOf } from '../../../hosting/access.ts'
import { decodeMessage } from '../../../protocol/objects.ts'
import { BackupLab } from '../../support/backup-lab.ts'

const BUNDLE = Buffer.from('never run')
const PHOTO = randomBytes(4 * 2 ** 20 + 1)

let lab: BackupLab
let db: Client

test.before(async () => {
  lab = await BackupLab.start()
  db = await lab.node.client()
})
test.after(() => lab.node.stop())

async function deploy(photo: Uint8Array): Promise<void> {
  const files = { '/photo': { ...idOfBlob(photo), contentType: null } }
  const manifest = encodeJson({ files, redirects: [], headers: [] })
  const assets = {
    manifest: idOfBlob(manifest),
    binding: null,
    htmlHandling: 'none',
    notFoundHandling: 'none',
    runWorkerFirst: false,
    navigationPrefersAssets: false,
  } as const
  await addVersion(
    await accessOf(db),
    'site',
    ({ codeOf: _, ...present }) => ({
      ...present,
      bundle: idOfBlob(BUNDLE),
      bindings: { ...NO_BINDINGS, assets },
    }),
    [
      { ...idOfBlob(BUNDLE), bytes: () => BUNDLE },
      { ...idOfBlob(manifest), bytes: () => manifest },
      { ...idOfBlob(photo), isAsset: true, bytes: () => photo },
    ],
  )
}

/** Begins a clean-up that needs no file, and returns its delete, which has not been sent yet. */
async function delayedDelete(): Promise<() => Promise<unknown>> {
  let late: (() => Promise<unknown>) | undefined
  const delaying = {
    status: () => db.status(),
    admin(...request: Parameters<Client['admin']>) {
      const { type } = decodeMessage(request[1] as Uint8Array).head as { type: string }
      if (type !== 'remove') return db.admin(...request)
      late = () => db.admin(...request)
      return Promise.reject(new Error('delayed'))
    },
  } as Client
  await deleteFilesExcept(delaying, 'site', [], async () => {}).catch(() => {})
  assert.ok(late)
  return late
}

test('a delayed delete spares a file that an undo has found stored', async () => {
  await deploy(PHOTO)
  const { id } = JSON.parse(await lab.raft('points take --json'))
  await deploy(randomBytes(10))
  const late = await delayedDelete()
  await lab.raft(`undo app site --at ${id} --yes`)
  await late()
  assert.ok(PHOTO.equals(await loadBlob(db, 'site', idOfBlob(PHOTO))))

  await deleteFilesExcept(db, 'site', [], async () => {})
  await lab.raft('bucket remove fn.assets --yes')
  await lab.raft(`undo app site --at ${id} --yes`)
  await lab.raft(`undo app site --at ${id} --to copy --yes`)
  for (const name of ['site', 'copy'])
    assert.ok(PHOTO.equals(await loadBlob(db, name, idOfBlob(PHOTO))), name)
})

test('deploys that never start do not push out the version that the hosts still run', async () => {
  const access = await accessOf(db)
  const photo = randomBytes(20_000)
  await deploy(photo)
  const running = await presentOf(access, 'site')
  await noteStarted(access, running, Number((await db.getItem(keyOf('site')))?.revision))
  for (let count = 0; count < 6; count++) await deploy(randomBytes(20_000))
  assert.is((await lastStarted(access, await presentOf(access, 'site')))?.codeOf, running.codeOf)
  assert.ok(photo.equals(await loadBlob(db, 'site', idOfBlob(photo))))
  assert.is((await keptRecords(access, 'site')).length, 5)
})

test.run()
