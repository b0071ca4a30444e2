/**
 * Copies the files of a folder over several connections, in either direction, and reports on it.
 */
import { Semaphore } from '../../../base/semaphore.ts'
import { escapeControls } from '../../../base/text/escape.ts'
import type { Client } from '../../../client/client.ts'
import { sizeText } from '../../../diagnosis/finding.ts'
import { counted } from '../../../diagnosis/objects.ts'
import type { Target } from '../../../locate/find-cluster.ts'
import { EXIT, failureOf, type Invocation, report, warn } from '../../command.ts'
import { openClient, timeoutOf } from '../../connect/with-client.ts'
import { type Advance, withProgress } from '../../output/progress.ts'
import { type ObjectPath, pathText } from '../paths.ts'
import { ask } from '../requests.ts'
import { obeyingStale } from '../stale.ts'

export type Outcome = 'added' | 'replaced' | 'present' | 'folder'

export interface Job {
  /** It names the source in a failure. */
  readonly path: string
  readonly size: number
  readonly run: (client: Client, advance: Advance) => Promise<Outcome>
}

export interface FolderCopy {
  readonly invocation: Invocation
  readonly client: Client
  readonly target: Target
  /** Its key is empty or ends with a slash. */
  readonly prefix: ObjectPath
  readonly folder: string
}

/** A connection carries one transfer at a time. */
const CONNECTIONS_MAX = 16
/** A handshake costs about as many round trips as this many small files. */
const JOBS_PER_CONNECTION = 4
/** A few large files fill any line. More of them would only take memory, and time out. */
const LARGE = { bytesMin: 2 ** 20, atOnce: 3 }

/** A file that fails does not stop the others. Returns the exit code. */
export async function copyAll(
  copy: FolderCopy,
  role: 'read' | 'write',
  jobs: readonly Job[],
): Promise<number> {
  const { invocation, prefix, folder } = copy
  const counts = { added: 0, replaced: 0, present: 0, folder: 0, size: 0 }
  const failed: { path: string; problem: string }[] = []
  const [queue, large] = [jobs.values(), new Semaphore(LARGE.atOnce)]
  let code: number = EXIT.ok
  const work = async (client: Client, advance: Advance): Promise<void> => {
    for (const { path, size, run } of queue) {
      let done = 0
      const begin = (): Promise<Outcome> =>
        run(client, (amount) => {
          done += amount
          advance(amount)
        })
      try {
        const outcome = await (size < LARGE.bytesMin ? begin() : large.run(begin))
        counts[outcome]++
        if (outcome !== 'present') counts.size += size
      } catch (error) {
        const { message, exitCode, maybeApplied } = failureOf(error)
        const doubt = maybeApplied ? '; it may have been stored, so repeat the command' : ''
        failed.push({ path, problem: message + doubt })
        code = Math.max(code, exitCode)
        // A lost chunk fails one file, but without the cluster each would wait for its timeout.
        if (exitCode === EXIT.unavailable && !(await isServing(client))) return
      }
      advance(size - done)
    }
  }
  const total = jobs.reduce((sum, { size }) => sum + size, 0)
  const label = `${role === 'read' ? 'downloading' : 'uploading'} ${counted(jobs.length, 'file')}`
  const count = Math.min(CONNECTIONS_MAX, Math.ceil(jobs.length / JOBS_PER_CONNECTION))
  await withProgress(invocation, { label, unit: 'bytes', total }, (advance) =>
    onConnections(copy, role, count, (client) => work(client, advance)),
  )
  for (const { path } of queue)
    failed.push({ path, problem: 'the cluster became unavailable before its turn' })
  failed.sort((a, b) => (a.path < b.path ? -1 : 1))
  for (const { path, problem } of failed) warn(invocation.io, `${path}: ${problem}`)
  const { added, replaced, present, size } = counts
  const files = added + replaced
  const verdict = failed.length === 0 ? 'OK' : `Left out ${counted(failed.length, 'file')} in`
  const figures = [
    `${counted(files, 'file')} copied, ${sizeText(size)}`,
    ...(replaced > 0 ? [`${replaced} replaced`] : []),
    ...(present > 0 ? [`${present} already there`] : []),
  ]
  report(
    invocation,
    { bucket: prefix.bucket, prefix: prefix.key, folder, files, size, replaced, present, failed },
    [
      `${verdict} ${role === 'read' ? escapeControls(folder) : pathText(prefix)}  (${figures.join('; ')})`,
    ],
  )
  return code
}

function isServing(client: Client): Promise<boolean> {
  return ask(client, 'buckets.list', {}).then(
    () => true,
    () => false,
  )
}

/**
 * The work needs only the first connection, because a node at `--max-clients` refuses the others.
 */
async function onConnections(
  { invocation, client, target }: FolderCopy,
  role: 'read' | 'write',
  count: number,
  work: (client: Client) => Promise<void>,
): Promise<void> {
  // Each open file has a listener that removes its draft at an exit.
  process.setMaxListeners(process.getMaxListeners() + count)
  const running = [work(client)]
  for (let at = 1; at < count; at++)
    openClient({ ...target, role, timeoutMs: timeoutOf(invocation), followLeader: false }).then(
      (further) =>
        running.push(work(obeyingStale(invocation, further)).finally(() => further.close())),
      () => {},
    )
  for (const one of running) await one
}
