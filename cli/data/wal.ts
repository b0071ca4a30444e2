/**
 * `raft-p2p wal dump <dir>`: prints a write-ahead log record by record, even if it is damaged. It
 * changes no file.
 */
import { basename, dirname, resolve } from 'node:path'
import { escapeControls } from '../../base/text/escape.ts'
import { LOG_FOLDER } from '../../directory/file-names.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { StorageError } from '../../directory/storage-error.ts'
import { isPreviewLog, PREVIEW_SEGMENTS } from '../../node/preview/log.ts'
import { readIdentity } from '../../node/storage/identity.ts'
import { dumpLog, logFolderOf } from '../../node/storage/wal/dump.ts'
import { CommandError, EXIT, type Run, report } from '../command.ts'

export const dump: Run = async (invocation) => {
  const directory = invocation.args[0] ?? ''
  if (nodeDisk.stat(directory)?.kind !== 'directory') {
    throw new CommandError(
      'no-data',
      `there is no directory ${directory}`,
      'Name a data directory, or the folder `wal` in one',
    )
  }
  refuseNewer(directory)
  let isDamaged = false
  const isPreview = isPreviewLog(nodeDisk, logFolderOf(nodeDisk, directory))
  for (const line of dumpLog(nodeDisk, directory, isPreview ? PREVIEW_SEGMENTS : undefined)) {
    if (line.type === 'damage') isDamaged = true
    const { type, file, offset, ...fields } = line
    const shown = Object.entries(fields)
      .filter(([, value]) => value !== null)
      .map(([name, value]) => `${name}=${escapeControls(String(value))}`)
    const indent = type === 'segment' ? '' : type === 'entry' ? '    ' : '  '
    const location = type === 'segment' ? file : `@${offset}`
    report(invocation, line, [`${indent}${type} ${location} ${shown.join(' ')}`])
  }
  return isDamaged ? EXIT.error : EXIT.ok
}

/**
 * Refuses a directory of a newer version, whose records might be reported as damage. A damaged
 * identity file is tolerated.
 */
function refuseNewer(directory: string): void {
  const path = resolve(directory)
  try {
    readIdentity(nodeDisk, basename(path) === LOG_FOLDER ? dirname(path) : path)
  } catch (error) {
    if (!(error instanceof StorageError) || error.code === 'version') throw error
  }
}
