/** Puts a file into a bucket in one of three homes, and reads it in another. */
import { randomBytes } from 'node:crypto'
import * as assert from 'uvu/assert'
import { CHUNK_BYTES } from '../../../node/state/catalog/records.ts'
import { S3_PORT } from '../../../options/config.ts'
import { loseCopy } from '../../support/process/chunk-damage.ts'
import {
  DEADLINE_MS,
  eventually,
  type NodeOptions,
  type NodeProcess,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import type { NatMachine } from '../../support/process/nat-lab.ts'
import {
  addUser,
  asAdmin,
  chunkFilesOf,
  type RawRequest,
  raw,
} from '../../support/process/s3-cluster.ts'

const CHUNKS = 3

/** Returns the options of a node that serves S3 to its own machine only. */
export function withS3(): NodeOptions {
  return { data: temporaryDirectory(), args: ['--s3', `127.0.0.1:${S3_PORT}`] }
}

export interface Home {
  readonly machine: NatMachine
  readonly node: NodeProcess
}

/**
 * Before the second read only the writer has the chunks, so they must cross the link between the
 * writer and the reader.
 */
export async function shareFile(writer: Home, reader: Home, third: NodeProcess): Promise<void> {
  const credentials = await asAdmin(writer.node, (admin) =>
    addUser(admin, 'family', { write: [{ bucket: '*' }] }),
  )
  const send = async ({ machine }: Home, request: RawRequest): ReturnType<typeof raw> => {
    const endpoint = await machine.door(S3_PORT)
    const answered = async () => {
      const answer = await raw(endpoint, credentials, request)
      return answer.status !== 503 && answer
    }
    return eventually(`an answer other than 503 for ${request.path}`, answered, 2 * DEADLINE_MS)
  }
  const path = '/photos/holiday'
  const body = randomBytes((CHUNKS - 0.5) * CHUNK_BYTES)
  await send(writer, { method: 'PUT', path: '/photos' })
  assert.is((await send(writer, { method: 'PUT', path, body })).status, 200)
  assert.ok((await send(reader, { path })).body.equals(body))

  await eventually(
    'a copy of each chunk in each home',
    async () =>
      (await writer.node.status()).objects?.missingCopies === 0 &&
      [writer.node, reader.node, third].every((node) => chunkFilesOf(node).length === CHUNKS),
    2 * DEADLINE_MS,
  )
  for (const file of [reader.node, third].flatMap(chunkFilesOf)) loseCopy(file)
  assert.ok((await send(reader, { path })).body.equals(body))
}
