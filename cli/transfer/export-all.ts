/** `raft-p2p export --all DIR`. */

import type { Exported } from '../../backup/calls/types.ts'
import { exportAll } from '../../backup/export/export.ts'
import { backupSource, clusterSource, type Source } from '../../backup/export/sources.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { expandHome } from '../../base/text/read.ts'
import { sizeText } from '../../diagnosis/finding.ts'
import { counted } from '../../diagnosis/objects.ts'
import { openBackup, stageOf } from '../backup/given.ts'
import { EXIT, type Run, report, switchFlag, textFlag, UsageError, warn } from '../command.ts'
import { timeText } from '../objects/bucket.ts'
import { withFiles } from '../objects/requests.ts'
import { isStdout } from '../output/output-file.ts'
import { showWaits } from '../output/waits.ts'
import { atAnyEnd } from '../signals.ts'
import { whenOf } from '../undo/when.ts'

const PROBLEMS_SHOWN_MAX = 20
const INTERRUPTED = 'the export is not whole. Repeat the command to resume it'

export const exportEverything: Run = async (invocation) => {
  const folder = expandHome(invocation.args[0] ?? '')
  if (folder === '' || isStdout(folder))
    throw new UsageError('export --all needs a folder, but got none')
  const from = textFlag(invocation, 'from')
  // This signal is never aborted. SIGINT or SIGTERM simply ends the process, and the next run
  // resumes the export.
  const { signal } = new AbortController()
  const options = {
    hasSecrets: switchFlag(invocation, 'secrets'),
    signal,
    stage: stageOf(invocation),
  }
  const write = (source: Source): Promise<Exported> => {
    let isRunning = true
    const forget = atAnyEnd(() => isRunning && warn(invocation.io, INTERRUPTED))
    return exportAll(source, folder, options).finally(() => {
      isRunning = false
      forget()
    })
  }
  showWaits(invocation.io)
  const exported = await (from === null
    ? withFiles(invocation, 'admin', (client) => clusterSource(client, signal).then(write))
    : write(
        backupSource(...(await openBackup(invocation, [from])), 'id' in (whenOf(invocation) ?? {})),
      ))
  report(
    invocation,
    { folder, ...exported },
    linesOf(folder, exported).map((one) => escapeControls(one)),
  )
  return exported.problems.length === 0 ? EXIT.ok : EXIT.error
}

function linesOf(folder: string, exported: Exported): string[] {
  const { files, bytes, atMs, backup, isResumed, renamed, omittedSecrets, problems } = exported
  const facts = [
    counted(files, 'file'),
    sizeText(bytes),
    `as of ${timeText(atMs)}`,
    backup !== null && `from backup ${backup}`,
    isResumed && 'resumed',
  ].filter(Boolean)
  return [
    ...problems.slice(0, PROBLEMS_SHOWN_MAX).map(({ name, problem }) => `${name}: ${problem}`),
    `${problems.length === 0 ? 'OK' : 'NOT WHOLE'} ${folder}  (${facts.join(', ')})`,
    renamed > 0 &&
      `renamed/ has ${counted(renamed, 'file')} whose name a file system cannot hold. manifest.json has the names.`,
    omittedSecrets > 0 &&
      `Left out: ${counted(omittedSecrets, 'secret')} of apps. An export with --secrets has them.`,
    problems.length > 0 &&
      `manifest.json lists ${counted(problems.length, 'problem')}. Repeat the command to try again for the same instant, or name a new folder for another one.`,
  ].filter((line) => line !== false)
}
