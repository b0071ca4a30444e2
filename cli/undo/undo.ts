/**
 * `undo`: compares a restore point with the present, asks, takes a point, and writes the
 * differences.
 */
import type { Client } from '../../client/client.ts'
import { shellWord } from '../../diagnosis/finding.ts'
import { accessOf } from '../../functions/host/access.ts'
import { FUNCTIONS_PREFIX } from '../../functions/store/record.ts'
import { functionNames, recordAt } from '../../functions/store/versions.ts'
import { bucketOf } from '../../functions/workerd/account.ts'
import { readChunk, whileRenewing } from '../../node/backup/cluster-calls.ts'
import { StateReader } from '../../node/backup/state-reader.ts'
import { chunksOfExtent } from '../../objects/catalog/records.ts'
import { R2_PREFIX } from '../../protocol/objects.ts'
import type { PointInfo } from '../../protocol/points.ts'
import {
  CommandError,
  failureOf,
  type Invocation,
  type Run,
  report,
  switchFlag,
  textFlag,
  UsageError,
  warn,
} from '../command.ts'
import { checkName } from '../functions/names.ts'
import { rollout } from '../functions/rollout.ts'
import { timeText } from '../objects/bucket.ts'
import { pathOf } from '../objects/paths.ts'
import { ask, withFiles } from '../objects/requests.ts'
import { confirmOnTerminal } from '../output/confirm.ts'
import { withProgress } from '../output/progress.ts'
import { AppUndo } from './app.ts'
import { type Pass, Tally } from './differences.ts'
import { undoFiles } from './files.ts'
import { undoKeys } from './keys.ts'
import { reasonOf } from './points.ts'
import { takePoint } from './safety-point.ts'
import { isMeant, type When, whenOf } from './when.ts'

const BEFORE_UNDO = 'before undo'

export type UndoKind = 'keys' | 'files' | 'app'

interface Wanted {
  readonly kind: UndoKind
  readonly from: string
  readonly to: string
  readonly isMissingOnly: boolean
  readonly when: When | null
}

export function undo(kind: UndoKind): Run {
  return async (invocation) => {
    const wanted = wantedOf(kind, invocation)
    return withFiles(invocation, 'admin', async (client) => {
      if (wanted.kind === 'files') await refuseAppState(client, wanted.to)
      const point = await choosePoint(client, wanted)
      return whileRenewing(client, point.blob, () => undoFrom(invocation, client, wanted, point))
    })
  }
}

function wantedOf(kind: UndoKind, invocation: Invocation): Wanted {
  const [from = ''] = invocation.args
  const [to, isMissingOnly] = [
    textFlag(invocation, 'to') ?? from,
    switchFlag(invocation, 'missing-only'),
  ]
  if (kind === 'keys' && to.startsWith(FUNCTIONS_PREFIX))
    throw new UsageError(
      `the keys under ${FUNCTIONS_PREFIX} belong to functions; use undo app, or --to`,
    )
  for (const name of kind === 'keys' ? [] : [from, to]) (kind === 'app' ? checkName : pathOf)(name)
  return { kind, from, to, isMissingOnly, when: whenOf(invocation) }
}

async function refuseAppState(client: Client, path: string): Promise<void> {
  const { bucket, key } = pathOf(path)
  const name = (await functionNames(await accessOf(client))).find((one) => bucketOf(one) === bucket)
  if (name === undefined || key.startsWith(R2_PREFIX)) return
  throw new CommandError(
    'unsafe',
    `${bucket} holds the state of the function ${name}, which must be restored whole`,
    `Use: raft-p2p undo app ${name}. Its R2 objects are under ${bucket}/${R2_PREFIX}`,
  )
}

/**
 * The default skips the points of earlier undos, so that a second run does not reverse the first.
 */
async function choosePoint(client: Client, { kind, to, when }: Wanted): Promise<PointInfo> {
  const all = await ask(client, 'points', {})
  const stopped = kind === 'app' ? (await recordAt(await accessOf(client), to))?.stopped : undefined
  const meant = when ?? (stopped?.is === 'restoring' ? { id: stopped.point } : null)
  const point = all.findLast((one) =>
    meant ? isMeant(meant, one) : !one.reason.startsWith(BEFORE_UNDO),
  )
  if (point !== undefined) return point
  const which =
    meant === null ? '' : 'id' in meant ? ` ${meant.id}` : ` up to ${timeText(meant.untilMs)}`
  throw new CommandError(
    'not-found',
    `there is no restore point${which}`,
    meant === null
      ? 'The first is taken an hour after they are turned on, or by: raft-p2p points take'
      : 'List them with: raft-p2p points',
  )
}

async function undoFrom(
  invocation: Invocation,
  client: Client,
  wanted: Wanted,
  point: PointInfo,
): Promise<number> {
  const { kind, from, to, isMissingOnly } = wanted
  const state = new StateReader(point.size, async function* () {
    for (const { name } of chunksOfExtent(point)) yield await readChunk(client, name)
  })
  const access = await accessOf(client)
  const app = kind === 'app' ? await AppUndo.of(access, state, from, to) : null
  const perform = (pass: Pass): Promise<void> =>
    app?.pass(pass) ??
    (kind === 'keys' ? undoKeys(pass, from, to) : undoFiles(pass, pathOf(from), pathOf(to)))
  const pass = (total: number | null, signal = client.closed): Promise<Tally> =>
    withProgress(
      invocation,
      { label: total === null ? 'comparing' : 'restoring', unit: 'keys', total },
      async (advance) => {
        const tally = new Tally(advance)
        await perform({ client, state, tally, isMissingOnly, isDryRun: total === null, signal })
        return tally
      },
    )
  const { total, counts, examples } = await pass(null)
  const title = `point ${point.id} of ${timeText(point.atMs)} (${reasonOf(point)})`
  if (app === null && total === counts.removed)
    throw new CommandError(
      'not-found',
      `${title} has no ${kind} at ${JSON.stringify(from)}`,
      'Check the spelling, or choose an earlier point with --at: raft-p2p points',
    )
  const plan = [
    `From ${title}: ${counts.added} to bring back, ${counts.changed} to change, ${counts.removed} to remove, ${counts.same} unchanged.`,
    ...(app?.notes ?? examples),
  ]
  const result = {
    point: point.id,
    ...counts,
    dryRun: switchFlag(invocation, 'dry-run'),
    pointBefore: null as number | null,
  }
  if (app === null && total === counts.same)
    return report(invocation, result, [
      ...plan,
      'Nothing differs. Choose an earlier point with --at: raft-p2p points',
    ])
  if (result.dryRun) return report(invocation, result, [...plan, 'Nothing was changed.'])
  if (!invocation.json) report(invocation, null, plan)
  await confirmOnTerminal(invocation, invocation.json ? plan : [])

  const command = commandOf(wanted, point.id)
  const secure = async (): Promise<void> => {
    if (switchFlag(invocation, 'without-point')) return
    result.pointBefore = (
      await takePoint(
        client,
        `${BEFORE_UNDO} ${kind} ${to}`,
        'Nothing was changed. To go on without one, add --without-point',
      )
    ).id
  }
  const write = (signal?: AbortSignal): Promise<void> =>
    pass(total, signal).then(
      (tally) => void Object.assign(result, tally.counts),
      (error) => {
        throw new CommandError(
          failureOf(error).code,
          `the restore is not finished: ${failureOf(error).message}`,
          `Finish it with: ${command}`,
        )
      },
    )
  const record = await (app?.run({ is: 'restoring', point: point.id, command }, secure, write) ??
    secure().then(() => write()))
  for (const { node, reason } of record ? await rollout(access, record) : [])
    if (reason) warn(invocation.io, `${to} does not run on ${node}: ${reason}`)
  const back =
    result.pointBefore === null
      ? ''
      : ` Point ${result.pointBefore} has the state from just before.`
  return report(invocation, result, [`Restored.${back}`])
}

function commandOf({ kind, from, to, isMissingOnly }: Wanted, point: number): string {
  const flags = `${to === from ? '' : ` --to ${shellWord(to, '<the same>')}`}${isMissingOnly ? ' --missing-only' : ''}`
  return `raft-p2p undo ${kind} ${shellWord(from, '<the same>')} --at ${point}${flags}`
}
