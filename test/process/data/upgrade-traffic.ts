/**
 * The test in which a cluster of a release is upgraded node by node, while every node takes S3 and
 * Durable Object writes.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { S3 } from '@aws-sdk/client-s3'
import * as assert from 'uvu/assert'
import { askFiles } from '../../../client/file-requests.ts'
import { FEATURE_LEVEL } from '../../../node/members/feature-level.ts'
import { INLINE_BYTES_MAX } from '../../../objects/catalog/records.ts'
import { freePort } from '../../support/free-port.ts'
import { agreed, cleanUp, eventually, type NodeProcess } from '../../support/process/harness.ts'
import { addUser, asAdmin, endpointOf, raw, sdkClient } from '../../support/process/s3-cluster.ts'
import { RELEASES, type Release, releaseCli } from '../../support/release.ts'
import { AppNode, startApps } from '../functions/workerd/app-cluster.ts'
import { notesApp } from './notes-app.ts'
import { checkInStep, dataOf, lead, nodeOf, outputOf } from './versions.ts'

export const Bucket = 'traffic'
/** The pause after a failed write only saves CPU time. */
const RETRY_MS = 500
const WAIT_MS = 90_000
let isOver = false

export function endTraffic(): Promise<void> {
  isOver = true
  return cleanUp()
}

/** Further features of the release, which stay in use throughout the upgrade. */
export interface Features {
  /** Returns the flags of a node. */
  argsOf(at: number): string[]
  /** It runs while all nodes are of the release. */
  begin(apps: readonly AppNode[]): Promise<void>
  /** It runs after the node `at` has been upgraded. */
  check(apps: readonly AppNode[], at: number): Promise<void>
}

/** Makes each attempt under a new name, because the fate of a write that fails is unknown. */
function writerOf(prefix: string, write: (name: string, turn: number) => Promise<unknown>) {
  const acknowledged: string[] = []
  let attempts = 0
  let failure: unknown = 'none'
  const attempt = async (): Promise<void> => {
    const name = `${prefix}-${attempts++}`
    try {
      await write(name, acknowledged.length)
      acknowledged.push(name)
    } catch (error) {
      failure = error
      await sleep(RETRY_MS)
    }
  }
  const writeUntil = (isDone: (successes: number) => boolean) => {
    const { length } = acknowledged
    return eventually(
      () => `writes of ${prefix}; last failure: ${failure}`,
      () => attempt().then(() => isOver || isDone(acknowledged.length - length)),
      WAIT_MS,
    )
  }
  return { acknowledged, writeUntil }
}

/** A writer's objects are inline, chunked and multipart in turn. */
const bodyOf = (key: string, turn: number): Buffer =>
  Buffer.alloc(turn % 3 === 0 ? 100 : INLINE_BYTES_MAX + 1, key)

async function putObject(s3: S3, Key: string, turn: number): Promise<unknown> {
  const Body = bodyOf(Key, turn)
  if (turn % 3 < 2) return s3.putObject({ Bucket, Key, Body })
  const { UploadId } = await s3.createMultipartUpload({ Bucket, Key })
  const { ETag } = await s3.uploadPart({ Bucket, Key, UploadId, PartNumber: 1, Body })
  const MultipartUpload = { Parts: [{ PartNumber: 1, ETag }] }
  return s3.completeMultipartUpload({ Bucket, Key, UploadId, MultipartUpload })
}

export async function upgradeUnderTraffic(release: Release, features?: Features): Promise<void> {
  const optionsOf = async (at: number) => ({
    cli: releaseCli(release),
    listen: `127.0.0.1:${await freePort()}`,
    args: ['--s3', `127.0.0.1:${await freePort()}`, ...(features?.argsOf(at) ?? [])],
  })
  const apps = await startApps(await Promise.all([0, 1, 2].map(optionsOf)))
  const nodes = () => apps.map(({ node }) => node)
  const first = nodes()[0] as NodeProcess
  const keys = await asAdmin(first, (admin) => addUser(admin, 'u', { write: [{ bucket: '*' }] }))
  const endpoints = await Promise.all(nodes().map(endpointOf))
  await asAdmin(first, (admin) =>
    askFiles(admin, 'createBucket', { bucket: Bucket, isPublic: false }),
  )
  await outputOf(release, ['deploy', notesApp(), ...dataOf(first)])
  await features?.begin(apps)

  const ofObjects = endpoints.map((endpoint, at) => {
    const s3 = sdkClient(endpoint, keys)
    return writerOf(`object-${at}`, (key, turn) => putObject(s3, key, turn))
  })
  const ofNotes = apps.map((_, at) =>
    writerOf(`note-${at}`, (note) => (apps[at] as AppNode).ask(`book?${note}`)),
  )
  const writers = [...ofObjects, ...ofNotes]
  const writeUntil = (isDone: (successes: number) => boolean, some = writers) =>
    Promise.all(some.map((one) => one.writeUntil(isDone)))
  const writeEachKind = (some = writers) => writeUntil((successes) => successes >= 3, some)
  for (const [at, { node, url }] of apps.entries()) {
    // In the second round a new node forwards to an old leader, and in the third the reverse.
    if (at > 0) await lead(nodes(), nodes()[1] as NodeProcess)
    await writeEachKind()
    assert.is((await node.status()).featureLevel, RELEASES[release].featureLevel)
    // The number of writes is bounded, so that a slow machine does not get more work.
    const [exit] = await Promise.all([
      node.stop(),
      writeUntil((successes) => successes >= 6 || node.running.exit !== null),
    ])
    assert.equal(exit, { code: 0, signal: null })
    const next = nodeOf('present', node.options)
    apps[at] = new AppNode(next, url)
    const others = writers.filter((_, index) => index % apps.length !== at)
    await Promise.all([next.ready(WAIT_MS), writeEachKind(others)])
    await features?.check(apps, at)
  }
  await eventually('the level rises', async () =>
    (await agreed(nodes())).every(({ featureLevel }) => featureLevel === FEATURE_LEVEL),
  )
  await writeEachKind()

  for (const [at, { acknowledged }] of ofObjects.entries()) {
    for (const [turn, key] of acknowledged.entries()) {
      const { status, body } = await eventually(`an answer for ${key}`, async () => {
        const answer = await raw(endpoints[(at + 1) % 3], keys, { path: `/${Bucket}/${key}` })
        return answer.status !== 503 && answer
      })
      assert.ok(body.equals(bodyOf(key, turn)), `${key}: ${status}, ${body.length} bytes`)
    }
  }
  for (const app of apps) {
    const kept = new Set(await app.until('book'))
    assert.equal(
      ofNotes.flatMap(({ acknowledged }) => acknowledged).filter((one) => !kept.has(one)),
      [],
    )
  }
  await checkInStep(nodes())
}
