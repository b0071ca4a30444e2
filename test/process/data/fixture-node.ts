/** Serves a data directory that a release wrote, or that was restored from its backup. */
import * as assert from 'uvu/assert'
import { BUCKET, OWNER } from '../../fixtures/v5/contents.ts'
import { freePort } from '../../support/free-port.ts'
import { eventually } from '../../support/process/harness.ts'
import { endpointOf, raw, sdkClient, startS3Node } from '../../support/process/s3-cluster.ts'
import { AppNode } from '../functions/workerd/app-cluster.ts'

export async function started(data: string): Promise<AppNode> {
  const address = `127.0.0.1:${await freePort()}`
  const node = await startS3Node({ data, topic: 'demo', args: ['--functions', address] })
  await node.ready()
  return new AppNode(node, `http://${address}`)
}

/** The bucket has exactly these files. The others of `deleted` must not be found. */
export async function checkBucket(
  { node }: AppNode,
  files: ReadonlyMap<string, Buffer>,
  deleted: readonly string[],
): Promise<void> {
  const endpoint = await endpointOf(node)
  const get = (key: string) => raw(endpoint, OWNER, { path: `/${BUCKET}/${key}` })
  for (const [key, body] of files) {
    // A restored node has a new member id, and must find its chunks first.
    const read = () =>
      get(key).then(
        (one) => one.status === 200 && one.body,
        () => false as const,
      )
    assert.ok(body.equals(await eventually(`the file ${key}`, read)), key)
  }
  for (const key of deleted.filter((one) => !files.has(one)))
    assert.is((await get(key)).code, 'NoSuchKey', key)
  const { Contents = [] } = await sdkClient(endpoint, OWNER).listObjectsV2({ Bucket: BUCKET })
  assert.equal(
    Contents.map(({ Key }) => Key),
    [...files.keys()].sort(),
  )
}
