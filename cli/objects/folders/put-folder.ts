/** `files put` of a folder. It follows no symbolic link inside it, so it reads nothing outside. */

import { isUtf8 } from 'node:buffer'
import { lstatSync, readdirSync } from 'node:fs'
import { extname } from 'node:path'
import { lookup } from 'mime-types'
import { sourceOf } from '../../../client/files/sources.ts'
import { CommandError } from '../../command.ts'
import { unreadable } from '../../data/input-stream.ts'
import { ask, filesAt } from '../requests.ts'
import { send, stallMsOf } from '../transfer.ts'
import { openSource } from '../upload-source.ts'
import { copyAll, type FolderCopy, type Job } from './copy-all.ts'
import { hasSameContent } from './same-content.ts'

interface Entry {
  /** The path within the folder. That of an empty folder ends with a slash. */
  readonly name: string
  readonly size?: number
  readonly problem?: string
}

export async function putFolder(copy: FolderCopy): Promise<number> {
  const { invocation, prefix, folder } = copy
  const [{ bucket }, root, stallMs] = [prefix, folder.replace(/\/*$/, '/'), stallMsOf(invocation)]
  const stored = new Map((await filesAt(copy.client, prefix)).map((one) => [one.key, one]))
  // A user with narrow grants is not told this count.
  const isAllReadable = (await copy.client.status()).objects?.unreadableChunks === 0
  const jobOf = ({ name, size = 0, problem }: Entry): Job => ({
    path: root + name,
    size,
    run: async (client, advance) => {
      if (problem !== undefined) throw new CommandError('io', problem)
      const [file, key] = [root + name, prefix.key + name]
      const old = stored.get(key)
      const upload = { bucket, key, stallMs, mediaType: lookup(extname(key)) || '' }
      if (name.endsWith('/')) {
        if (!old) await send(client, { ...upload, mediaType: '', source: sourceOf('') }, advance)
        return 'folder'
      }
      const isSame = old && (await hasSameContent(client, file, bucket, old))
      // An object keeps its ETag when its chunks are lost, and a new upload is the remedy.
      if (
        isSame &&
        (isAllReadable || !(await ask(client, 'files.where', { bucket, key })).isUnreadable)
      )
        return 'present'
      const source = await openSource(invocation.io, file)
      await send(client, { ...upload, source }, advance).finally(source.close)
      return old ? 'replaced' : 'added'
    },
  })
  return copyAll(copy, 'write', Array.from(entriesAt(root, ''), jobOf))
}

function* entriesAt(root: string, name: string): Generator<Entry> {
  try {
    const found = lstatSync(root + name)
    if (found.isFile()) return yield { name, size: found.size }
    if (!found.isDirectory()) {
      const kind = found.isSymbolicLink() ? 'a symbolic link' : 'a pipe, socket or device'
      return yield { name, problem: `it must be a file or a folder, but is ${kind}` }
    }
    const [inner, children] = [name && `${name}/`, readdirSync(root + name, 'buffer')]
    if (children.length === 0 && inner !== '') yield { name: inner }
    for (const bytes of children.map((one) => Buffer.from(one))) {
      if (isUtf8(bytes)) yield* entriesAt(root, `${inner}${bytes}`)
      else yield { name: `${inner}${bytes}`, problem: 'its name must be UTF-8, but is not' }
    }
  } catch (error) {
    yield { name, problem: unreadable('it', error).message }
  }
}
