/** Makes a built project the next version of its function, for `deploy` and `dev`. */

import { UsageError } from '../../base/command-error.ts'
import { advice, onCluster, type Text } from '../../base/pure/advice.ts'
import { sizeText } from '../../base/pure/amounts.ts'
import { pointBefore } from '../../client/admin/safety-point.ts'
import type { Access } from '../../hosting/access.ts'
import { ASSETS_BUCKET, FUNCTIONS_PREFIX } from '../../protocol/app-storage.ts'
import { HYPERDRIVE, hyperdrivesOf, missingStringText } from '../bindings/hyperdrive.ts'
import { haveSameClasses } from '../build/project/classes.ts'
import type { Project } from '../build/project/project.ts'
import { exportsOf } from '../host/function-process.ts'
import { type Bindings, type FunctionRecord, isBinding, isPrivate } from '../store/record.ts'
import type { Source } from '../store/source.ts'
import { bytesOf, type Uploaded } from '../store/uploads.ts'
import { addVersion, presentOf } from '../store/versions.ts'
import { keptStores } from '../store/workerd-bindings.ts'
import { prepareAccount } from '../workerd/account.ts'
import { findWorkerd } from '../workerd/binary.ts'
import { handlersOnWorkerd } from '../workerd/trial.ts'
import { checkAddressesAreFree } from './addresses.ts'
import { namingWarnings, sharingWarnings } from './database-ids.ts'
import { withKeepers } from './keepers.ts'
import { deletedClasses } from './losses.ts'
import { exposureOf, lostAddresses, requirePrivacyKept } from './privacy.ts'
import { checkConsumers, checkStillKept, counterpartIn, othersOf } from './shared-data.ts'

/**
 * The settings of a deploy. An omitted field comes from the wrangler file if that sets it, and
 * otherwise from the current version.
 */
export type Choices = Partial<
  Pick<
    FunctionRecord,
    'crons' | 'watch' | 'retries' | 'port' | 'hosts' | 'isPublic' | 'settings' | 'keepsRunning'
  >
> & {
  /** The function whose databases and buckets it uses, or null for its own. */
  readonly shareWith?: string | null
}

export interface Released {
  readonly record: FunctionRecord
  /** The version before it, which is version 0 for a first deploy. */
  readonly replaced: FunctionRecord
  readonly notes: readonly Text[]
  readonly warnings: readonly Text[]
}

const KEEPERS_LOCK = `${FUNCTIONS_PREFIX}.keepers`
const HANDLERS = ['fetch', 'scheduled', 'changed']
const NO_MAIL =
  '"email" never runs, because raft-p2p receives no mail: let a mail service post each message to "fetch".'

/**
 * Checks the project and stores it as a new version. A failed check throws UsageError, and adds no
 * version. `migrated` holds the bindings to which the project's class migrations were applied.
 */
export async function release(
  access: Access,
  project: Project,
  flags: Choices,
  migrated?: Bindings,
  takesPoint = true,
): Promise<Released> {
  const { name, stored, blobs } = project
  const { next, notes, sharing, hasNewStores, warnings } = await checkRelease(
    access,
    project,
    flags,
  )
  let replaced!: FunctionRecord
  const prepared = async (present: FunctionRecord): Promise<Planned> => {
    replaced = present
    if (
      migrated &&
      ![migrated, stored.bindings].some((one) => haveSameClasses(one, present.bindings))
    ) {
      throw new UsageError(
        `another deploy has changed the Durable Object classes of ${name} meanwhile, so nothing was deployed`,
        'Deploy again, with the migrations of that deploy',
      )
    }
    const draft = await next(present)
    if (takesPoint && deletedClasses(present, project).length > 0)
      notes.push(...(await pointBefore(access.client, `the deletion of a class of ${name}`, name)))
    if (stored.bindings.workerd !== undefined) await prepareAccount(access.client, draft)
    return draft
  }
  const tell = ({ files, refusal }: Uploaded): void => {
    if (files.length > 0)
      notes.push(`${sizeText(bytesOf(files))} of assets are files in the bucket ${ASSETS_BUCKET}.`)
    if (refusal !== null)
      warnings.push(advice`every member holds the assets in memory, because ${refusal}`)
  }
  const add = (): Promise<FunctionRecord> => addVersion(access, name, prepared, blobs, tell)
  // If two projects are deployed at once, the lock lets the second find the database of the first.
  const record = await (hasNewStores ? access.client.lock(KEEPERS_LOCK, add) : add())
  return { record, replaced, notes: [...sharing, ...notes], warnings }
}

type Planned = Omit<FunctionRecord, 'codeOf'>

interface Checked {
  readonly next: (present: FunctionRecord) => Promise<Planned>
  readonly notes: Text[]
  /** The notes of the last call of `next`, on databases and buckets. */
  readonly sharing: ReadonlySet<string>
  readonly hasNewStores: boolean
  readonly warnings: Text[]
}

/** Runs the checks of a release, and changes nothing. */
export async function checkRelease(
  access: Access,
  project: Project,
  { shareWith: wanted, ...flags }: Choices,
): Promise<Checked> {
  const { name, config, stored } = project
  const choices = {
    ...(config?.crons && { crons: config.crons }),
    ...flags,
  }
  const sharing = new Set<string>()
  let others: readonly FunctionRecord[] = []
  const next = async (present: FunctionRecord): Promise<Planned> => {
    const isOnWorkerd = (stored.bindings.workerd ?? present.bindings.workerd) !== undefined
    others = isOnWorkerd ? await othersOf(access, name) : []
    sharing.clear()
    const kept = await withKeepers({ access, project, present, others, wanted }, sharing)
    const bindings = {
      ...kept,
      assets: kept.assets && { ...kept.assets, isScreened: true as const },
    }
    checkConsumers({ name, bindings }, others)
    checkStillKept(present, bindings, others)
    const { codeOf: _, ...rest } = present
    const exposure = exposureOf(present, flags, config?.hosts)
    return { ...rest, ...stored, ...choices, ...exposure, bindings, stopped: undefined }
  }
  const before = await presentOf(access, name)
  const draft = await next(before)
  await requirePrivacyKept(access, before, draft)
  await checkAddressesAreFree(access, draft)
  checkVariables(project, draft)
  const notes = [
    ...Object.entries(draft.bindings.unavailable ?? {}).flatMap(([binding, product]) =>
      product === HYPERDRIVE && !(binding in hyperdrivesOf(draft))
        ? missingStringText(binding, name)
        : [],
    ),
    ...(flags.isPublic === false ? lostAddresses(before, draft) : []),
    ...(isPrivate(draft) && config?.hosts?.length && flags.hosts === undefined
      ? [`The wrangler file's routes to ${config.hosts.join(', ')} need a deploy with --public.`]
      : []),
    ...(await tryOut(project, draft, choices)),
  ]
  const hasNewStores = keptStores(stored.bindings.workerd).some(
    (one) => counterpartIn(before.bindings, one) === undefined,
  )
  const warnings = [...namingWarnings(before, draft), ...sharingWarnings(draft, others)]
  return { next, notes, sharing, hasNewStores, warnings }
}

function checkVariables({ name, config }: Project, { settings, secrets, bindings }: Planned): void {
  const given = Object.keys({ ...settings, ...secrets })
  const missing = config?.requiredSecrets.filter((key) => !given.includes(key)) ?? []
  if (missing.length > 0) {
    throw new UsageError(
      `"secrets.required" lists secrets that are not set: ${missing.join(', ')}`,
      advice`${onCluster(`functions secret ${name} ${missing[0]}`)} < FILE; for dev, a line in .dev.vars`,
    )
  }
  const hidden = given.find((key) => isBinding(bindings, key))
  if (hidden === undefined) return
  throw new UsageError(
    `${hidden} is both a binding in the wrangler file and a setting or secret: rename the binding, or remove the other`,
    onCluster(`functions unset ${name} ${hidden}`),
  )
}

/**
 * Loads the function locally as `serve` will, so that a version that cannot run is refused. Returns
 * notes for the user.
 */
async function tryOut(
  { path: given, config, source }: Project,
  draft: Planned,
  choices: Choices,
): Promise<string[]> {
  const path = config === null ? given : draft.name
  const exports = await handlersOf(source, draft).catch((error: Error) => {
    throw new UsageError(`${path}: ${error.message}`)
  })
  if (exports === null) return []
  const { workerd } = draft.bindings
  if (workerd?.consumers.length && !exports.includes('queue')) {
    throw new UsageError(
      `${path}: the default export has no function "queue", which "queues.consumers" needs`,
    )
  }
  // On workerd a function may have only RPC methods.
  if (workerd === undefined && !HANDLERS.some((handler) => exports.includes(handler))) {
    throw new UsageError(
      `${path}: the default export has none of fetch, scheduled and changed; it needs one, as in: export default { fetch(request) { ... } }`,
      exports.includes('email') ? NO_MAIL : null,
    )
  }
  const triggers = [
    ['scheduled', 'cron', draft.crons.length > 0, 'crons' in choices],
    ['changed', 'watch', draft.watch !== null, 'watch' in choices],
  ] as const
  const notes = triggers.flatMap(([handler, flag, isSet, isChosen]) => {
    if (isSet === exports.includes(handler)) return []
    if (!isSet) return `"${handler}" does not run until you deploy with --${flag}.`
    if (!isChosen)
      return `There is no "${handler}" for the earlier --${flag}: end it with --${flag} none.`
    throw new UsageError(
      `${path}: the default export has no function "${handler}", which ${flag === 'cron' ? '--cron or "triggers.crons"' : '--watch'} needs: add the function, or remove that trigger`,
    )
  })
  return exports.includes('email') ? [...notes, NO_MAIL] : notes
}

/**
 * Returns null if this machine cannot tell: it lacks workerd, or is Bun, which cannot confine the
 * module. The hosts still report a version that does not start.
 */
async function handlersOf(source: Source, draft: Planned): Promise<readonly string[] | null> {
  const { name, bindings, settings, secrets, allowed } = draft
  if (bindings.workerd === undefined) {
    const runnable = { ...source, name, bindings, settings, secrets, allowed }
    return 'Bun' in globalThis ? null : exportsOf(runnable)
  }
  const binary = findWorkerd()
  return binary instanceof Error ? null : handlersOnWorkerd(binary, draft, source)
}
