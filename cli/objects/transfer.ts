/** Runs the file client for a command: with `--timeout`, `--stale`, a progress bar and hints. */

import { advice, messageIn, onCluster } from '../../base/pure/advice.ts'
import { callAdmin } from '../../client/admin/call.ts'
import type { Client } from '../../client/client.ts'
import { DamagedDownloadError, Download, type DownloadPlan } from '../../client/files/download.ts'
import { STALL_MS_DEFAULT } from '../../client/files/pipeline.ts'
import { type Upload, upload } from '../../client/files/upload.ts'
import { isTransient } from '../../client/retry.ts'
import type { FileInfo } from '../../protocol/objects.ts'
import { CommandError, failureOf, type Invocation } from '../command.ts'
import { durationOf } from '../connect/with-client.ts'
import type { Write } from '../output/output-file.ts'
import type { Advance } from '../output/progress.ts'
import type { ObjectPath } from './paths.ts'
import { ask } from './requests.ts'
import type { Source } from './upload-source.ts'

export type OpenedFile = Pick<DownloadPlan, 'path' | 'info' | 'stallMs'>
type NewFile = ObjectPath &
  Omit<Upload, 'begin'> & { readonly mediaType: string; readonly source: Pick<Source, 'metadata'> }

export function stallMsOf(invocation: Invocation): number {
  return durationOf(invocation, 'timeout') ?? STALL_MS_DEFAULT
}

export function send(client: Client, file: NewFile, advance: Advance): Promise<FileInfo> {
  const { bucket, key, mediaType } = file
  const { metadata } = file.source
  let shownBytes = 0
  return upload(client, {
    ...file,
    begin: (size) => callAdmin(client, 'files.create', { bucket, key, size, mediaType, metadata }),
    onProgress(bytes) {
      advance(bytes - shownBytes)
      shownBytes = bytes
    },
  }).catch((error) => Promise.reject(explained(error)))
}

export async function receive(
  client: Client,
  file: OpenedFile,
  write: Write,
): Promise<FileInfo & { readonly md5: string }> {
  const reopen = (start: number) => ask(client, 'files.open', { ...file.path, start })
  try {
    const download = new Download(client, { ...file, reopen })
    await download.writeTo(write)
    return { ...file.info, md5: download.md5 }
  } catch (error) {
    const { code, message } = failureOf(error)
    if (error instanceof DamagedDownloadError)
      throw new CommandError('io', message, 'Try again, or name another node with --connect URL')
    if (code === 'compare-failed') throw new CommandError(code, message, 'Run the command again')
    throw explained(error)
  }
}

function explained(error: unknown): unknown {
  const { code, maybeApplied } = failureOf(error)
  if (!isTransient(error) || maybeApplied) return error
  const hint = advice`No object or file was replaced. See the state of the cluster with: ${onCluster('status')}`
  return Object.assign(new CommandError(code, messageIn(error), hint), { isUnavailable: true })
}
