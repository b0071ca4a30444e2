/** The library's calls for undo. Each does what `raft-p2p undo` does with the same options. */
import { checkFields, FLAG, FUNCTION, type Rules, SIGNAL, TEXT } from '../../base/options/check.ts'
import { plain } from '../../base/pure/advice.ts'
import type { Client } from '../../client/client.ts'
import { askToRead } from '../../client/files/requests.ts'
import { aborted } from '../../client/retry.ts'
import { onAbort } from '../../client/signals.ts'
import type { UndoResult } from '../../protocol/undo.ts'
import { namedOf, openTarget, PLACE } from '../calls/opening.ts'
import type { BackupTarget } from '../calls/types.ts'
import { runUndo } from './undo.ts'
import { checkWanted, isWhole, SCHEDULED, type UndoKind, type Wanted } from './wanted.ts'

export interface UndoOptions {
  /**
   * The number of a restore point or backup, or a time, which selects the last one up to then.
   * Default: the newest.
   */
  readonly at?: number | Date | undefined
  /** Restores under this prefix, path or name, and leaves the original. */
  readonly to?: string | undefined
  /**
   * Only adds what is missing, and changes or removes nothing. Not available for apps and volumes.
   */
  readonly missingOnly?: boolean | undefined
  /**
   * Restores only the key or file with exactly this name, instead of treating the name as a prefix.
   * Not available for apps and volumes.
   */
  readonly exact?: boolean | undefined
  /** Restores from a backup instead of a restore point. `{}` means the scheduled target. */
  readonly from?: Omit<BackupTarget, 'signal'> | undefined
  /**
   * Takes no restore point first, which helps if the disks are full. The undo cannot be undone
   * then.
   */
  readonly withoutPoint?: boolean | undefined
  /** Only returns the preview. */
  readonly dryRun?: boolean | undefined
  /**
   * The `planId` of a dry run. Fails with `compare-failed` if the undo would now do anything else.
   */
  readonly ifPlan?: string | undefined
  /**
   * Stops the undo. If the error has `maybeApplied`, the same call without `ifPlan` finishes it.
   */
  readonly signal?: AbortSignal | undefined
  /**
   * Called as the work advances. Each stage counts its keys and files from 0. `total` is null if it
   * is unknown.
   */
  readonly onProgress?:
    | ((progress: { stage: string; items: number; total: number | null }) => void)
    | undefined
}

const APP_RULES: Rules<Omit<UndoOptions, 'missingOnly' | 'exact'>> = {
  at: {
    wanted: 'the number of a point or backup, or a Date',
    fits: (value) => Number.isSafeInteger(value instanceof Date ? value.getTime() : value),
  },
  to: TEXT,
  from: { wanted: 'an object such as { target, key }', fits: (value) => typeof value === 'object' },
  // Accept only a boolean. The general rule FLAG tolerates the string 'false', which would count as
  // true, and no restore point would be taken.
  withoutPoint: { wanted: FLAG.wanted, fits: FLAG.fits },
  dryRun: FLAG,
  ifPlan: TEXT,
  signal: SIGNAL,
  onProgress: FUNCTION,
}

/**
 * Brings back the keys that begin with `prefix`, and removes those added since. Needs the admin
 * role.
 */
export function undoKeys(db: Client, prefix: string, options?: UndoOptions): Promise<UndoResult> {
  return undo(db, 'keys', prefix, options)
}

/** Brings back the files at `BUCKET` or `BUCKET/PREFIX`, and removes those added since. */
export function undoFiles(db: Client, path: string, options?: UndoOptions): Promise<UndoResult> {
  return undo(db, 'files', path, options)
}

/** Brings back an app's code and all its data. The app stops meanwhile. */
export function undoApp(
  db: Client,
  name: string,
  options?: Omit<UndoOptions, 'missingOnly' | 'exact'>,
): Promise<UndoResult> {
  return undo(db, 'app', name, options)
}

/** Brings back all files of a volume. Its program stops meanwhile. */
export function undoVolume(
  db: Client,
  name: string,
  options?: Omit<UndoOptions, 'missingOnly' | 'exact'>,
): Promise<UndoResult> {
  return undo(db, 'volume', name, options)
}

async function undo(
  client: Client,
  kind: UndoKind,
  subject: string,
  options: UndoOptions = {},
): Promise<UndoResult> {
  const wanted = wantedOf(kind, subject, options)
  const { from, onProgress } = options
  const ifPlan = options.ifPlan ?? undefined
  const warnings: string[] = []
  // The steps throw the signal's reason, so use a signal whose reason has the code `aborted`.
  const stop = new AbortController()
  const { signal } = stop
  const given = options.signal ?? undefined
  const forget = onAbort(given, () => stop.abort(aborted(given as AbortSignal)))
  try {
    const points = await askToRead(client, 'points', {}, { signal })
    const { summary, plan, planId } = await runUndo(client, points, wanted, {
      signal,
      ifPlan,
      wantsAdvice: false,
      openTarget: from && (() => openTarget(client, namedOf(from, signal))),
      confirm: async () => ifPlan !== undefined,
      warn: (text) => warnings.push(plain(text)),
      inStage({ label, total }, work) {
        let items = 0
        return work((count) => {
          items += count
          onProgress?.({ stage: label, items, total })
        })
      },
    })
    return { ...summary, plan: plan.map(plain), planId, warnings }
  } finally {
    forget()
  }
}

/** An unknown option is refused, because a misspelt `dryRun` would change data. */
function wantedOf(kind: UndoKind, subject: string, options: UndoOptions): Wanted {
  const where = `the undo of ${kind === 'app' ? 'an app' : kind === 'volume' ? 'a volume' : kind}`
  checkFields(
    where,
    options,
    isWhole(kind) ? APP_RULES : { ...APP_RULES, missingOnly: FLAG, exact: FLAG },
  )
  if (typeof subject !== 'string')
    throw new TypeError(`${where} takes a string after the client, but got ${typeof subject}`)
  const { at, from } = options
  checkFields(`"from" of ${where}`, from, PLACE)
  const wanted = {
    kind,
    from: subject,
    to: options.to ?? subject,
    when: typeof at === 'number' ? { id: at } : at ? { untilMs: at.getTime() } : null,
    isMissingOnly: Boolean(options.missingOnly),
    isExact: Boolean(options.exact),
    isWithoutPoint: Boolean(options.withoutPoint),
    isDryRun: Boolean(options.dryRun),
    targetFlags: {
      from: from && (from.target ?? SCHEDULED),
      'key-file': from?.key && 'FILE',
      'no-encryption': from?.key === null,
    },
  }
  checkWanted(wanted)
  return wanted
}
