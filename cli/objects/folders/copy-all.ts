/**
 * Copies the files of a folder over several connections, in either direction, and reports on it.
 */
import { Semaphore } from '../../../base/semaphore.ts'
import { escapeControls } from '../../../base/text/escape.ts'
import type { Client } from '../../../client/client.ts'
import type { Target } from '../../../client/locate/find-cluster.ts'
import { sizeText } from '../../../diagnosis/finding.ts'
import { counted } from '../../../diagnosis/objects.ts'
import { CacheFile } from '../../../objects/folders/cache-file.ts'
import { KnownHashes } from '../../../objects/folders/known-hashes.ts'
import { EXIT, failureOf, type Invocation, report, switchFlag, warn } from '../../command.ts'
import { openClient, timeoutOf } from '../../connect/with-client.ts'
import { reportsDryRun } from '../../output/confirm.ts'
import { type Advance, withProgress } from '../../output/progress.ts'
import { type ObjectPath, pathText } from '../paths.ts'
import { ask } from '../requests.ts'
import { obeyingStale } from '../stale.ts'
import type { Exclusion } from './exclusions.ts'

/** `updated` means that the content was already right, and only the date or mode was set. */
export type Outcome = 'added' | 'replaced' | 'updated' | 'present' | 'folder'

export interface Job {
  /** The name of the source, for error messages. */
  readonly path: string
  readonly size: number
  readonly run: (client: Client, advance: Advance) => Promise<Outcome>
}

type Counts = Readonly<Record<Outcome | 'skippedLinks' | 'size', number>>
type Failed = Readonly<Record<'path' | 'problem', string>>
type Planned = { readonly path: string; readonly outcome: keyof typeof VERBS }

const VERBS = { added: 'add    ', replaced: 'replace', updated: 'date   ' }

export interface FolderCopy {
  readonly invocation: Invocation
  readonly client: Client
  readonly target: Target
  /** The bucket and the prefix, which is empty or ends with a slash. */
  readonly prefix: ObjectPath
  readonly folder: string
  readonly excludes: Exclusion
  readonly hashes: KnownHashes
  /** If true, the jobs only report what they would do. */
  readonly isDryRun: boolean
}

export interface Work {
  readonly jobs: readonly Job[]
  /** The number of files that are known to be up to date. Like skipped links, they need no job. */
  readonly present: number
  readonly skippedLinks?: number
  /** Runs after the last job, and before the hashes are saved and success is reported. */
  readonly finish?: () => Promise<void>
}

/** A connection carries one transfer at a time. */
const CONNECTIONS_MAX = 16
/**
 * Another connection is opened only for this many jobs, because its handshake takes about as many
 * round trips as this many small files.
 */
const JOBS_PER_CONNECTION = 4
/** A few large files at once saturate any uplink. More would only use memory, and time out. */
const LARGE = { bytesMin: 2 ** 20, atOnce: 3 }

/** Loads the hashes that earlier copies between this folder and this prefix have left. */
export function folderCopyOf(given: Omit<FolderCopy, 'hashes' | 'isDryRun'>): FolderCopy {
  const file = new CacheFile(given.invocation.io.env, given.folder, pathText(given.prefix))
  const isDryRun = switchFlag(given.invocation, 'dry-run')
  return { ...given, hashes: new KnownHashes(file), isDryRun }
}

/**
 * Runs all jobs, reports the result, and returns the exit code. If one file fails, the others are
 * still copied.
 */
export async function copyAll(
  copy: FolderCopy,
  role: 'read' | 'write',
  { jobs, present: known, skippedLinks = 0, finish }: Work,
): Promise<number> {
  const { invocation, isDryRun } = copy
  for (const pattern of copy.excludes.unmatched.keys())
    warn(invocation.io, `--exclude ${JSON.stringify(pattern)} matches nothing in the source`)
  const planned: Planned[] = []
  const counts = {
    added: 0,
    replaced: 0,
    updated: 0,
    present: known,
    skippedLinks,
    folder: 0,
    size: 0,
  }
  const failed: Failed[] = []
  const queue = jobs.values()
  const large = new Semaphore(LARGE.atOnce)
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
        if (outcome === 'added' || outcome === 'replaced') counts.size += size
        if (isDryRun && outcome !== 'present' && outcome !== 'folder')
          planned.push({ path, outcome })
      } catch (error) {
        const { message, exitCode, maybeApplied } = failureOf(error)
        const doubt = maybeApplied ? '; it may have been stored, so repeat the command' : ''
        failed.push({ path, problem: message + doubt })
        code = Math.max(code, exitCode)
        // `unavailable` may mean that one file has lost a chunk, and then the others go on. If the
        // cluster is down, stop, because each further file would wait for its timeout.
        if (exitCode === EXIT.unavailable && !(await isServing(client))) return
      }
      advance(size - done)
    }
  }
  const total = jobs.reduce((sum, { size }) => sum + size, 0)
  const files = jobs.filter(({ path, size }) => size > 0 || !path.endsWith('/'))
  const label = `${isDryRun ? 'comparing' : role === 'read' ? 'downloading' : 'uploading'} ${counted(files.length, 'file')}`
  const count = Math.min(CONNECTIONS_MAX, Math.ceil(jobs.length / JOBS_PER_CONNECTION))
  await withProgress(invocation, { label, unit: 'bytes', total }, (advance) =>
    onConnections(copy, role, count, (client) => work(client, advance)),
  )
  for (const { path } of queue)
    failed.push({ path, problem: 'the cluster became unavailable before its turn' })
  if (!isDryRun) {
    await finish?.()
    copy.hashes.save()
  }
  reportCopy(copy, role, counts, { failed, planned })
  return code
}

function reportCopy(
  { invocation, prefix, folder, isDryRun }: FolderCopy,
  role: 'read' | 'write',
  counts: Counts,
  { failed, planned }: { readonly failed: Failed[]; readonly planned: Planned[] },
): void {
  for (const list of [failed, planned]) list.sort((a, b) => (a.path < b.path ? -1 : 1))
  for (const { path, problem } of failed) warn(invocation.io, `${path}: ${problem}`)
  const { added, replaced, updated, skippedLinks, size } = counts
  const files = added + replaced
  const present = counts.present + updated
  const figures = [
    `${counted(files, 'file')} ${isDryRun ? 'to copy' : 'copied'}, ${sizeText(size)}`,
    ...(replaced > 0 ? [`${replaced} ${isDryRun ? 'to replace' : 'replaced'}`] : []),
    ...(present > 0 ? [`${present} already there`] : []),
    ...(updated > 0 ? [`${updated} of them ${isDryRun ? 'get' : 'got'} a new date or mode`] : []),
    ...(skippedLinks > 0 ? [`${counted(skippedLinks, 'link')} skipped`] : []),
  ]
  const summary = `${role === 'read' ? escapeControls(folder) : pathText(prefix)}  (${figures.join('; ')})`
  const place = { bucket: prefix.bucket, prefix: prefix.key, folder }
  const value = { ...place, files, size, replaced, present, updated, skippedLinks, failed }
  const what = [
    ...planned.map(({ path, outcome }) => `${VERBS[outcome]} ${escapeControls(path)}`),
    summary,
  ]
  if (reportsDryRun(invocation, { what, value: { ...value, planned } })) return
  const verdict = failed.length === 0 ? 'OK' : `Left out ${counted(failed.length, 'file')} in`
  report(invocation, value, [`${verdict} ${summary}`])
}

function isServing(client: Client): Promise<boolean> {
  return ask(client, 'buckets.list', {}).then(
    () => true,
    () => false,
  )
}

/**
 * Runs `work` on up to `count` connections. A further connection that fails to open is ignored,
 * because a node at `--max-clients` refuses it, and the first one can do all the work.
 */
async function onConnections(
  { invocation, client, target }: FolderCopy,
  role: 'read' | 'write',
  count: number,
  work: (client: Client) => Promise<void>,
): Promise<void> {
  // Each open download adds an `exit` listener, which removes its temporary file.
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
