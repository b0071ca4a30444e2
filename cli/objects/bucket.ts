/** `bucket create`, `list`, `public`, `private` and `remove`. */
import { sizeText } from '../../diagnosis/finding.ts'
import { CommandError, type Run, report, switchFlag } from '../command.ts'
import { alignedLines } from '../output/tables.ts'
import { bucketOf } from './paths.ts'
import { ask, withFiles } from './requests.ts'

export const create: Run = async (invocation) => {
  const bucket = bucketOf(invocation.args[0])
  const isPublic = switchFlag(invocation, 'public')
  return withFiles(invocation, 'write', async (client, view) => {
    await ask(client, 'createBucket', { bucket, isPublic })
    const code = report(invocation, { bucket, isPublic }, [
      `The ${isPublic ? 'public ' : ''}bucket ${bucket} is created.`,
    ])
    if (view.isTerminal && !view.json) {
      view.remark(`  Store a file:        raft-p2p files put FILE ${bucket}`)
      view.remark(`  Set up an S3 client: raft-p2p bucket access ${bucket}`)
    }
    return code
  })
}

export const list: Run = (invocation) =>
  withFiles(invocation, 'read', async (client) => {
    const buckets = await ask(client, 'buckets', {})
    const rows = buckets.map(({ name, objects, bytes, isPublic, createdMs }) => [
      name,
      `${objects ?? '-'}`,
      bytes === null ? '-' : sizeText(bytes),
      isPublic ? 'public' : 'private',
      timeText(createdMs),
    ])
    return report(
      invocation,
      { buckets },
      rows.length === 0
        ? ['There are no buckets that you may read. Create one with: raft-p2p bucket create NAME']
        : alignedLines(['NAME', 'OBJECTS', 'SIZE', 'ACCESS', 'CREATED'], rows),
    )
  })

export function setPublic(isPublic: boolean): Run {
  return async (invocation) => {
    const bucket = bucketOf(invocation.args[0])
    await withFiles(invocation, 'write', (client) => ask(client, 'setPublic', { bucket, isPublic }))
    return report(invocation, { bucket, isPublic }, [
      isPublic
        ? `The bucket ${bucket} is public: anybody who reaches an S3 port may read its objects.`
        : `The bucket ${bucket} is private. An object that was stored with the ACL public-read stays public.`,
    ])
  }
}

export const remove: Run = async (invocation) => {
  const bucket = bucketOf(invocation.args[0])
  await withFiles(invocation, 'write', (client) =>
    ask(client, 'deleteBucket', { bucket }).catch((error) => {
      // The name is valid, so this code can only mean that the bucket has objects.
      if (error?.code !== 'bad-request') throw error
      const hint = `Remove them with: raft-p2p files rm --recursive ${bucket}`
      throw new CommandError(error.code, error.message, hint)
    }),
  )
  return report(invocation, { bucket }, [`The bucket ${bucket} is removed.`])
}

/** Formats a time in UTC, to the second. */
export function timeText(ms: number): string {
  return `${new Date(ms).toISOString().slice(0, 19)}Z`
}
