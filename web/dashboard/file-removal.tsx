/** Asks before it deletes a file or a folder. It deletes only the versions that it has counted. */

import { useEffect, useState } from 'preact/hooks'
import { callAdmin } from '../../client/admin/call.ts'
import type { Client } from '../../client/client.ts'
import { listPages } from '../../client/files/requests.ts'
import { sizeText } from '../../diagnosis/diagnosis.ts'
import type { FileInfo } from '../../protocol/objects.ts'
import { Confirmation, numberText, Problem } from './elements.tsx'
import { problemOf } from './hooks.ts'

const KEYS_AT_ONCE = 1000

export function FileRemoval(props: {
  client: Client
  bucket: string
  /** A text is the prefix of a folder. */
  target: FileInfo | string
  onEnd: () => void
}) {
  const { client, bucket, target } = props
  const isFolder = typeof target === 'string'
  const [files, setFiles] = useState(isFolder ? null : [target])
  const [deleted, setDeleted] = useState<number | null>(null)
  const [problem, setProblem] = useState<string | null>(null)
  const [ended] = useState(() => new AbortController())
  const { signal } = ended
  const fail = (error: unknown): void => setProblem(problemOf(error))
  const list = async (prefix: string): Promise<void> => {
    const all: FileInfo[] = []
    const pages = listPages((page) => callAdmin(client, 'files.list', page, { signal }), {
      bucket,
      prefix,
      listsVersions: true,
    })
    for await (const page of pages) all.push(...page.files)
    setFiles(all)
  }
  const remove = async (all: readonly FileInfo[]): Promise<void> => {
    let kept = 0
    for (let at = 0; at < all.length; at += KEYS_AT_ONCE) {
      setDeleted(at - kept)
      const some = all.slice(at, at + KEYS_AT_ONCE)
      const versions = some.flatMap(({ version }) => version ?? [])
      // A node before 0.6.0 lists no versions.
      const request = {
        bucket,
        keys: some.map(({ key }) => key),
        ...(versions.length === some.length && { versions }),
      }
      kept += (await callAdmin(client, 'files.remove', request, { signal }))?.length ?? 0
    }
    if (kept === 0) return props.onEnd()
    setDeleted(all.length - kept)
    setProblem(
      `Changed since this question, and not deleted: ${numberText(kept, kept === 1 ? 'file' : 'files')}.`,
    )
  }
  useEffect(() => {
    if (isFolder) list(target).catch(fail)
    return () => ended.abort()
  }, [])
  return (
    <Confirmation
      title={`Delete ${bucket}/${isFolder ? target : target.key}?`}
      verb="Delete"
      onConfirm={files && deleted === null ? () => remove(files).catch(fail) : null}
      onClose={props.onEnd}
    >
      <p role="status">
        {files === null
          ? 'Counting…'
          : `This deletes ${numberText(files.length, files.length === 1 ? 'file' : 'files')} of ${sizeText(files.reduce((sum, { size }) => sum + size, 0))}.`}
        {deleted ? ` ${numberText(deleted)} are deleted.` : ''}
      </p>
      <Problem text={problem} />
    </Confirmation>
  )
}
