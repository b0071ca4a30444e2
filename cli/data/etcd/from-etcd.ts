/**
 * `raft-p2p snapshot from-etcd <file>`: reads a running etcd into memory, and writes a snapshot for
 * `snapshot restore` if every check has passed.
 */

import { isDeepStrictEqual } from 'node:util'
import { advice, locally } from '../../../base/pure/advice.ts'
import { sizeText } from '../../../diagnosis/finding.ts'
import { stateLimits } from '../../../node/state/state-limits.ts'
import {
  flagOf,
  gatherOptions,
  REPLICATED_SETTINGS,
  resolveOptions,
  seedSettings,
} from '../../../options/config.ts'
import {
  CommandError,
  type Invocation,
  type Run,
  switchFlag,
  UsageError,
  warn,
} from '../../command.ts'
import { isStdout, reportOutput, withOutput } from '../../output/output-file.ts'
import { withProgress } from '../../output/progress.ts'
import { needWholeOutput } from '../../stdio.ts'
import { backupOf } from './backup.ts'
import { EtcdConnection } from './connection.ts'
import { FINDINGS, type Finding, ImportedState } from './imported-state.ts'
import { type Inventory, readInventory, readLeases, readPages } from './reading.ts'
import { targetOf } from './target.ts'

const SHOWN_NAMES_MAX = 10
const SHOWN_CHARS_MAX = 200

export const fromEtcd: Run = async (invocation) => {
  const [file = ''] = invocation.args
  if (isStdout(file)) {
    if (invocation.io.stdout.isTTY)
      throw new UsageError(
        'a snapshot is binary, and stdout is a terminal: redirect it, or name a file',
      )
    needWholeOutput()
  }
  const target = targetOf(invocation)
  const settings = settingsOf(invocation)
  const { machine, findings } = await withOutput(invocation, file, async (write) => {
    const etcd = new EtcdConnection(target)
    const imported = await copy(invocation, etcd).finally(() => etcd.close())
    if (!switchFlag(invocation, 'skip-unsupported')) requireSupported(imported.findings)
    requireFits(imported.machine.bytes, settings.maxStateBytes)
    await withProgress(
      invocation,
      { label: 'saving', unit: 'bytes', total: null },
      async (advance) => {
        for (const bytes of backupOf(imported.machine, settings)) {
          await write(bytes)
          advance(bytes.length)
        }
      },
    )
    return imported
  })
  for (const line of linesOf(findings)) warn(invocation.io, line)
  const { revision, counts, users } = machine
  const carried = {
    ...counts,
    roles: users?.list('role').length,
    users: users?.list('user').length,
  }
  const amounts = Object.entries(carried).map(([what, count]) => `${what}: ${count}`)
  return reportOutput(invocation, file, { file, revision, ...carried, findings }, [
    `OK ${file}  (revision: ${revision}, ${amounts.join(', ')})`,
    advice`Restore it with: ${locally(`snapshot restore ${file} --data DIR`)}`,
  ])
}

/**
 * A snapshot holds the replicated settings, so this command takes the flags for them that a new
 * cluster would get from its first `join`.
 */
function settingsOf(invocation: Invocation) {
  const flags = Object.fromEntries(
    REPLICATED_SETTINGS.map(flagOf).map((flag) => [flag, invocation.flags[flag]]),
  )
  const around = { topic: '', isPhrase: false, isTty: false }
  return seedSettings(resolveOptions(gatherOptions({ flags, env: {} }), around))
}

async function copy(invocation: Invocation, etcd: EtcdConnection): Promise<ImportedState> {
  await etcd.logIn()
  const before = await readInventory(etcd)
  const imported = new ImportedState(before.revision, await readLeases(etcd, before.leaseIds))
  for (const account of before.accounts) imported.addAccount(account)
  await withProgress(
    invocation,
    { label: 'reading', unit: 'keys', total: before.keyCount },
    async (advance) => {
      for await (const page of readPages(etcd, before.revision)) {
        imported.addKeys(page)
        advance(page.length)
      }
    },
  )
  const change = changeBetween(before, await readInventory(etcd))
  if (change === null) return imported
  if (!switchFlag(invocation, 'allow-writes')) {
    throw new CommandError(
      'etcd-changed',
      `etcd must not change during the copy, but ${change}`,
      'Stop its clients and try again. If only leases expire, or this is a rehearsal, use --allow-writes',
    )
  }
  warn(invocation.io, `the snapshot lacks etcd's changes during the copy: ${change}`)
  return imported
}

/**
 * Describes what has changed, or returns null. The end of a lease without keys does not count,
 * because the copy of that lease expires too.
 */
function changeBetween(before: Inventory, after: Inventory): string | null {
  if (after.revision !== before.revision)
    return `its revision went from ${before.revision} to ${after.revision}`
  if ([...after.leaseIds].some((id) => !before.leaseIds.has(id))) return 'it granted a lease'
  return isDeepStrictEqual(before.accounts, after.accounts) ? null : 'its users or roles changed'
}

function requireSupported(findings: readonly Finding[]): void {
  const lines = linesOf(findings.filter(({ kind }) => kind.startsWith('unsupported')))
  const hint = 'Change them in etcd, or leave them out with --skip-unsupported'
  if (lines.length > 0) throw new CommandError('too-large', lines.join('\n'), hint)
}

function requireFits(bytes: number, maxStateBytes: number): void {
  const { roomBytes } = stateLimits(maxStateBytes)
  if (bytes <= roomBytes) return
  throw new CommandError(
    'quota',
    `the data must fit into the ${sizeText(roomBytes)} that a max-state of ${sizeText(maxStateBytes)} leaves for it, but takes ${sizeText(bytes)}`,
    `Give it room to grow, for example with --max-state ${Math.ceil((2 * bytes) / 2 ** 20)}MiB`,
  )
}

/**
 * Returns one line for each kind of finding, which is a problem with a key, a user or a role
 * (imported-state.ts). A line lists its largest item first, because the limit must be raised to
 * that size.
 */
function linesOf(findings: readonly Finding[]): string[] {
  return Object.entries(FINDINGS).flatMap(([kind, text]) => {
    const all = findings
      .filter((one) => one.kind === kind)
      .sort((a, b) => (b.bytes ?? 0) - (a.bytes ?? 0))
    const names = all.slice(0, SHOWN_NAMES_MAX).map(({ name, bytes }) => {
      const short = name.length > SHOWN_CHARS_MAX ? `${name.slice(0, SHOWN_CHARS_MAX)}...` : name
      return bytes === undefined ? short : `${short} (${bytes} bytes)`
    })
    if (all.length > names.length) names.push(`and ${all.length - names.length} more`)
    return all.length === 0 ? [] : [`${text}: ${names.join(', ')}`]
  })
}
