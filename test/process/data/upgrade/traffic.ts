/**
 * The writes that go on during an upgrade: keys through both libraries, and S3 objects and a
 * Durable Object through every node. The writers rest between the steps of the upgrade, so that a
 * slow machine does not get more work.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { S3 } from '@aws-sdk/client-s3'
import * as assert from 'uvu/assert'
import type { Client } from '../../../../client/node.ts'
import { INLINE_BYTES_MAX } from '../../../../node/state/catalog/records.ts'
import { eventually } from '../../../support/process/harness.ts'
import { type Credentials, endpointOf, sdkClient } from '../../../support/process/s3-cluster.ts'
import { notesApp } from '../notes-app.ts'
import type { Installation } from './installation.ts'

export const Bucket = 'traffic'
/** The pauses leave CPU time for the nodes that start. */
const KEY_PAUSE_MS = 200
const RETRY_MS = 500
const WAIT_MS = 90_000

export interface Traffic {
  /** Waits until each writer has made progress. */
  flow(): Promise<unknown>
  /** Writes while the step runs. `absent` is a node that takes no requests meanwhile. */
  during<T>(step: Promise<T>, absent?: number): Promise<T>
  /** Checks that no acknowledged write is lost. */
  check(): Promise<unknown>
}

export async function startTraffic(cluster: Installation): Promise<Traffic> {
  const all = [await keyTraffic(cluster)]
  all.push(await dataTraffic(cluster))
  return {
    flow: () => Promise.all(all.map((one) => one.flow())),
    during: (step, absent) =>
      Promise.all(all.map((one) => one.during(step, absent))).then(() => step),
    check: () => Promise.all(all.map((one) => one.check())),
  }
}

function endOf(step: Promise<unknown>): () => boolean {
  let hasEnded = false
  const end = (): void => {
    hasEnded = true
  }
  step.then(end, end)
  return () => hasEnded
}

/** The libraries hide the upgrade, so none of their calls may fail. */
async function keyTraffic(cluster: Installation): Promise<Traffic> {
  const clients = [cluster.db, await cluster.connect('present')]
  const counters = Array.from({ length: 8 }, (_, at) => ({
    db: clients[at % 2] as Client,
    key: `count ${at}`,
    count: 0,
  }))
  type Counter = (typeof counters)[number]
  const write = async (counter: Counter): Promise<void> => {
    assert.is((await counter.db.increment(counter.key)).value, ++counter.count)
    assert.is(await counter.db.get(counter.key), String(counter.count))
  }
  const first = counters[0] as Counter
  const { revision } = await cluster.db.put('traffic', 'begins')
  // Each library has two equal watches.
  const watchers = [...clients, ...clients].map((db) => ({ db, count: 0 }))
  const watches = Promise.all(
    watchers.map(async (watcher) => {
      for await (const { value } of watcher.db.watch({ key: first.key }, { from: revision })) {
        assert.is(Number(new TextDecoder().decode(value)), ++watcher.count)
      }
    }),
  )
  // They fail when their clients are closed.
  watches.catch(() => {})
  return {
    async flow() {
      await Promise.all(
        counters.map(async (counter) => {
          for (let left = 21; left > 0; left--) await write(counter)
        }),
      )
      const isSeen = () => watchers.every(({ count }) => count === first.count)
      await Promise.race([watches, eventually('every watch goes on', isSeen)])
    },
    async during(step) {
      const hasEnded = endOf(step)
      await Promise.all(
        counters.map(async (counter, at) => {
          // The writers take turns, so that their calls are spread over the pause.
          await sleep((at * KEY_PAUSE_MS) / counters.length)
          while (!hasEnded()) await write(counter).then(() => sleep(KEY_PAUSE_MS))
        }),
      )
      return step
    },
    async check() {
      assert.is(await cluster.run(['get', first.key]), String(first.count))
    },
  }
}

/** Makes each attempt under a new name, because the fate of a write that fails is unknown. */
function writerOf(prefix: string, write: (name: string, turn: number) => Promise<unknown>) {
  const acknowledged: string[] = []
  let attempts = 0
  let failure: unknown = 'none'
  let isOver = false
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
  const end = (): void => {
    isOver = true
  }
  return { acknowledged, writeUntil, end }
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

/** These requests go to one node each, so they may fail while a node stops. */
async function dataTraffic(cluster: Installation): Promise<Traffic> {
  await cluster.run(['deploy', notesApp('notes')])
  const endpoints = await Promise.all(cluster.nodes.map(endpointOf))
  const ofObjects = endpoints.map((endpoint, at) => {
    const s3 = sdkClient(endpoint, cluster.keys as Credentials)
    return writerOf(`object-${at}`, (key, turn) => putObject(s3, key, turn))
  })
  const ofNotes = endpoints.map((_, at) =>
    writerOf(`note-${at}`, (note) => cluster.app(at).ask(`book?${note}`, 'notes')),
  )
  const writers = [...ofObjects, ...ofNotes]
  for (const { end } of writers) cluster.atEnd(end)
  const writeUntil = (isDone: (successes: number) => boolean, some = writers) =>
    Promise.all(some.map((one) => one.writeUntil(isDone)))
  const writeEachKind = (some = writers) => writeUntil((successes) => successes >= 3, some)
  return {
    flow: () => writeEachKind(),
    async during(step, absent) {
      const hasEnded = endOf(step)
      await (absent === undefined
        ? writeUntil((successes) => successes >= 6 || hasEnded())
        : writeEachKind(writers.filter((_, at) => at % endpoints.length !== absent)))
      return step
    },
    async check() {
      for (const [at, { acknowledged }] of ofObjects.entries()) {
        for (const [turn, key] of acknowledged.entries()) {
          const { status, body } = await cluster.s3(at + 1, 'GET', `/${Bucket}/${key}`)
          assert.ok(body.equals(bodyOf(key, turn)), `${key}: ${status}, ${body.length} bytes`)
        }
      }
      const notes = ofNotes.flatMap(({ acknowledged }) => acknowledged)
      for (const app of cluster.apps) {
        const kept = new Set(await app.until('book', undefined, 'notes'))
        assert.equal(
          notes.filter((one) => !kept.has(one)),
          [],
        )
      }
    },
  }
}
