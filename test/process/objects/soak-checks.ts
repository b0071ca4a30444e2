/**
 * What must hold at the end of the soak. The checks rely on the clients' records and on the disks,
 * not on the catalog.
 */
import { strict as assert } from 'node:assert'
import { basename } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { checkLinearizable, explain } from '../../sim/linear/linearizable.ts'
import { readIfPresent } from '../../support/process/chunk-damage.ts'
import { eventually } from '../../support/process/harness.ts'
import { chunkFilesOf } from '../../support/process/s3-cluster.ts'
import { digestOf, type SoakBucket, type Version } from './soak-bucket.ts'
import { RECOVERY_MS, type SoakCluster } from './soak-cluster.ts'

const COPIES = 3

/** Aborts the uploads that faults and lost races have left open. */
export async function abortUploads(bucket: SoakBucket, endpoint: string): Promise<void> {
  await eventually('the end of all open uploads', async () => {
    const listed = await bucket.send('list uploads', endpoint, { path: '?uploads' })
    const uploads = [...`${listed?.body}`.matchAll(/<Key>(.*?)<.*?<UploadId>(.*?)</g)]
    for (const [, key, id] of uploads) {
      const request = { method: 'DELETE', path: `/${key}?uploadId=${id}` }
      await bucket.send('abort upload', endpoint, request, ['NoSuchUpload'])
    }
    return listed?.status === 200 && uploads.length === 0
  })
}

/**
 * Reads every key that was ever used through every node, and returns the objects. The reads join
 * the history, where a lost object shows.
 */
export async function readAll(
  bucket: SoakBucket,
  endpoints: readonly string[],
): Promise<Map<string, Version>> {
  const objects = new Map<string, Version>()
  for (const key of new Set(bucket.history.map((operation) => operation.key))) {
    const read = (endpoint: string) =>
      eventually(`${key} from ${endpoint}`, async () => {
        const version = await bucket.get({ endpoint, key })
        return version !== undefined && { version }
      })
    const [first] = await Promise.all(endpoints.map(read))
    if (first?.version) objects.set(key, first.version)
  }
  return objects
}

export function checkHistory({ history }: SoakBucket): void {
  const verdict = checkLinearizable(history)
  if (verdict.ok === false) assert.fail(explain(verdict))
  if (verdict.ok === 'gave-up') assert.fail(`the history of ${verdict.key} is too hard to check`)
}

/**
 * Waits until the disks hold each chunk of these versions on exactly three machines, and no other
 * file. Returns the number of files.
 */
export async function checkDisks(
  { machines }: SoakCluster,
  versions: readonly Version[],
): Promise<number> {
  const wanted = new Set(versions.flatMap(({ chunks }) => chunks))
  let faults: string[] = []
  const areRight = async (): Promise<boolean> => {
    const holders = new Map([...wanted].map((digest) => [digest, new Set<string>()]))
    faults = []
    for (const { name, node } of machines) {
      for (const path of chunkFilesOf(node)) {
        const names = holders.get(digestOf(readIfPresent(path) ?? Buffer.alloc(0)))
        if (names?.has(name) === false) names.add(name)
        else faults.push(`${basename(path)} on ${name} is damaged or left over`)
      }
    }
    for (const [digest, names] of holders) {
      if (names.size !== COPIES)
        faults.push(`the chunk with SHA-256 ${digest} is on [${[...names]}]`)
    }
    return faults.length === 0 || sleep(2000, false)
  }
  const what = (): string => `three copies of each chunk, and no others\n${faults.join('\n')}`
  await eventually(what, areRight, RECOVERY_MS)
  return COPIES * wanted.size
}
