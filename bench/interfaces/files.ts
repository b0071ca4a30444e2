/** Files, restore points and backups. The peers are MinIO, rclone and restic. */
import { randomBytes } from 'node:crypto'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { paginateListObjectsV2, type S3 } from '@aws-sdk/client-s3'
import { temporaryDirectory } from '../../test/support/process/harness.ts'
import { type Call, type Case, type Servers, SIZES, type Size } from './servers.ts'

const BYTES = { small: randomBytes(900), large: randomBytes(60_000_000) }
const FILES = { small: 3, large: 700 }
const FILE_BYTES = 45_000

export async function fileCases(servers: Servers): Promise<Case[]> {
  const { db, s3, minio, raft, peer, dashboard } = servers
  const root = temporaryDirectory()
  const fresh = (): string => join(root, randomBytes(4).toHex())
  for (const size of SIZES) {
    writeFileSync(join(root, `${size}.bin`), BYTES[size])
    mkdirSync(join(root, size))
    for (let at = 0; at < FILES[size]; at++)
      writeFileSync(join(root, size, `${at}`), randomBytes(FILE_BYTES))
  }
  await raft('bucket create files')
  await minio.createBucket({ Bucket: 'files' })
  await peer('restic init')
  const target = `${join(root, 'backups')} --key-file ${join(root, 'key')}`
  await raft(`backup init ${target}`)

  const withSdk = (name: string, call: (client: S3, size: Size) => Promise<unknown>): Case => [
    `S3: ${name}`,
    (size) => call(s3, size),
    (size) => call(minio, size),
  ]
  const object = (size: Size): { Bucket: string; Key: string } => ({
    Bucket: 'files',
    Key: `${size}.bin`,
  })
  const put = withSdk('put', (client, size) =>
    client.putObject({ ...object(size), Body: BYTES[size] }),
  )
  const get = withSdk('get', async (client, size) =>
    (await client.getObject(object(size))).Body?.transformToByteArray(),
  )
  const list = withSdk('list', (client, size) =>
    Array.fromAsync(paginateListObjectsV2({ client }, { Bucket: 'files', Prefix: `${size}/` })),
  )
  const into =
    (line: (size: Size, path: string) => Promise<unknown>): Call =>
    async (size) => {
      const path = fresh()
      await line(size, path)
      rmSync(path, { recursive: true })
    }
  return [
    put,
    get,
    withSdk('copy', (client, size) =>
      client.copyObject({ Bucket: 'files', Key: 'copy', CopySource: `files/${size}.bin` }),
    ),
    [
      'library: files.put',
      (size) => db.files.put('files', `${size}.bin`, BYTES[size]),
      put[2] as Call,
    ],
    [
      'library: files.get',
      async (size) => (await db.files.get('files', `${size}.bin`))?.bytes(),
      get[2] as Call,
    ],
    [
      'command: files put',
      (size) => raft(`files put ${root}/${size}.bin files/${size}.bin`),
      (size) => peer(`rclone copyto --ignore-times ${root}/${size}.bin :s3:files/${size}.bin`),
    ],
    [
      'command: files get',
      into((size, path) => raft(`files get files/${size}.bin ${path}`)),
      into((size, path) => peer(`rclone copyto :s3:files/${size}.bin ${path}`)),
    ],
    [
      'command: files put of a folder',
      (size) => raft(`files put ${root}/${size} files/${size}`),
      (size) => peer(`rclone copy ${root}/${size} :s3:files/${size}`),
    ],
    [
      'command: files get of a folder',
      into((size, path) => raft(`files get files/${size}/ ${path}`)),
      into((size, path) => peer(`rclone copy :s3:files/${size} ${path}`)),
    ],
    [
      'command: files ls',
      (size) => raft(`files ls files/${size}/`),
      (size) => peer(`rclone lsf :s3:files/${size}`),
    ],
    [
      'REPL: FILES ls',
      (size) => raft('repl', `FILES ls files/${size}/\n`),
      (size) => peer(`rclone lsf :s3:files/${size}`),
    ],
    list,
    [
      'library: files.list',
      (size) => Array.fromAsync(db.files.list('files', { prefix: `${size}/` })),
      list[2] as Call,
    ],
    [
      'dashboard: upload',
      async (size) => {
        const name = randomBytes(4).toHex()
        writeFileSync(join(root, name), BYTES[size])
        const page = await dashboard('Buckets')
        if (!page.url().includes('files'))
          await page.getByRole('button', { name: 'files', exact: true }).click()
        await page.locator('input[type=file]').first().setInputFiles(join(root, name))
        while ((await db.files.stat('files', name)) === null) await page.waitForTimeout(20)
        await db.files.delete('files', name)
      },
      put[2] as Call,
    ],
    ['command: points take', () => raft('points take')],
    [
      'command: undo files',
      async (size) => {
        await raft(`files rm --recursive files/${size}/ --yes`)
        await raft(`undo files files/${size}/ --yes`)
      },
    ],
    [
      'command: backup run',
      () => raft(`backup run ${target}`),
      () => peer(`restic backup ${root}/large ${root}/large.bin`),
    ],
    [
      'command: backup verify',
      () => raft(`backup verify ${target}`),
      () => peer('restic check --read-data'),
    ],
    [
      'command: export --all',
      into((_, path) => raft(`export --all ${path}`)),
      into((_, path) => peer(`rclone copy :s3:files ${path}`)),
    ],
  ]
}
