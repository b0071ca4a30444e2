/** `files put` of a folder. It reads nothing outside the folder. */

import { mediaTypeOfName } from '../../../base/media-types.ts'
import { callAdmin } from '../../../client/admin/call.ts'
import type { Client } from '../../../client/client.ts'
import { metadataOf, objectNeedsUpdate } from '../../../client/files/local-metadata.ts'
import { sourceOf } from '../../../client/files/sources.ts'
import { counterpartsOf } from '../../../objects/folders/counterparts.ts'
import { matchNames, spellingsAmong } from '../../../objects/folders/spellings.ts'
import { type Entry, entriesOf } from '../../../objects/folders/walk.ts'
import { CommandError, switchFlag } from '../../command.ts'
import type { Advance } from '../../output/progress.ts'
import { ask } from '../requests.ts'
import { send, stallMsOf } from '../transfer.ts'
import { openSource } from '../upload-source.ts'
import { copyAll, type FolderCopy, type Job, type Outcome } from './copy-all.ts'
import { hasSameContent } from './same-content.ts'

export async function putFolder(copy: FolderCopy): Promise<number> {
  const { invocation, prefix, folder, hashes, isDryRun } = copy
  const { bucket } = prefix
  const root = folder.replace(/\/*$/, '/')
  const stallMs = stallMsOf(invocation)
  const entries = entriesOf(root, copy.excludes)
  const names = entries.map(({ name }) => name)
  const query = { bucket, prefix: prefix.key, delimiter: '', withMetadata: true }
  const stored = await counterpartsOf(prefix.key, names, (after) =>
    ask(copy.client, 'files.list', { ...query, after }),
  )
  const storedName = matchNames(names, spellingsAmong(stored.keys()))
  // A user with narrow grants does not get `unreadableChunks`, so each object is then checked.
  const isAllReadable = (await copy.client.status()).objects?.unreadableChunks === 0
  const store = async (entry: Entry, client: Client, advance: Advance): Promise<Outcome> => {
    if (entry.problem !== undefined) throw new CommandError('io', entry.problem)
    const { file } = entry
    const path = root + entry.name
    const name = storedName(entry.name)
    const key = prefix.key + name
    const old = stored.get(name)
    const upload = { bucket, key, stallMs, mediaType: mediaTypeOfName(key) ?? '' }
    if (!file) {
      if (!old && !isDryRun)
        await send(client, { ...upload, mediaType: '', source: sourceOf('') }, advance)
      return 'folder'
    }
    // An object that has lost chunks still has its ETag. Upload it again, which repairs it.
    if (
      old &&
      (await hasSameContent(copy, client, { ...file, path }, old)) &&
      (isAllReadable || !(await ask(client, 'files.where', { bucket, key })).isUnreadable)
    ) {
      if (!objectNeedsUpdate(old, file)) return 'present'
      if (isDryRun) return 'updated'
      const change = { bucket, key, etag: old.etag, metadata: metadataOf(file) }
      await callAdmin(client, 'files.set-metadata', change, { timeoutMs: stallMs })
      return 'updated'
    }
    if (isDryRun) return old ? 'replaced' : 'added'
    await hashes.learn(path, async () => {
      const source = await openSource(invocation.io, path)
      return (await send(client, { ...upload, source }, advance).finally(source.close)).etag
    })
    return old ? 'replaced' : 'added'
  }
  const isKnown = ({ name, file }: Entry): boolean => {
    const old = stored.get(storedName(name))
    if (!old || !file || !isAllReadable) return false
    return hashes.vouchesFor(file, old.etag) && !objectNeedsUpdate(old, file)
  }
  const skipsLinks = switchFlag(invocation, 'skip-links')
  const work = { jobs: [] as Job[], present: 0, skippedLinks: 0 }
  for (const entry of entries) {
    if (entry.isLink && skipsLinks) work.skippedLinks++
    else if (isKnown(entry)) work.present++
    else {
      const run: Job['run'] = (client, advance) => store(entry, client, advance)
      work.jobs.push({ path: root + entry.name, size: entry.file?.size ?? 0, run })
    }
  }
  return copyAll(copy, 'write', work)
}
