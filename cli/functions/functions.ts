/**
 * `raft-p2p functions`: lists and changes the code that runs on the machines of the cluster
 * (functions/).
 */

import { advice, joined, type Text } from '../../base/pure/advice.ts'
import { keysOfSchedule } from '../../client/coordination/schedule-keys.ts'
import { HYPERDRIVE, hyperdriveOf } from '../../functions/bindings/hyperdrive.ts'
import { checkName } from '../../functions/build/names.ts'
import { haveSameClasses } from '../../functions/build/project/classes.ts'
import { type Access, accessOf } from '../../functions/host/access.ts'
import { blobsPrefix } from '../../functions/store/blobs.ts'
import {
  type FunctionRecord,
  isBinding,
  isPaused,
  keyOf,
  keyOfPending,
  keyOfVersion,
  NO_BINDINGS,
  stoppedText,
} from '../../functions/store/record.ts'
import { storedSecret } from '../../functions/store/secret-value.ts'
import { whileHeld } from '../../functions/store/uploads.ts'
import {
  addVersion,
  earlierCode,
  exclusively,
  functionNames,
  presentOf,
  recordAt,
  unsignedWarning,
} from '../../functions/store/versions.ts'
import { sharedStores, storeText } from '../../functions/store/workerd-bindings.ts'
import {
  CommandError,
  EXIT,
  type Invocation,
  markDone,
  type Run,
  report,
  switchFlag,
  UsageError,
  warn,
} from '../command.ts'
import { withClient } from '../connect/with-client.ts'
import { mayProceed, needsPlan, reportsDryRun } from '../output/confirm.ts'
import { engineNote } from './engine.ts'
import { printLogs, printOwnLogs } from './function-logs.ts'
import { givenSecret } from './given-secret.ts'
import { keepClasses } from './kept-classes.ts'
import { allowedOf, memoryMbOf } from './limits.ts'
import { requireAsPlanned } from './losses.ts'
import { reportVersion, rollout, shown } from './rollout.ts'
import { checkConsumers, checkStillKept, counterpartIn, othersOf, withEnv } from './shared-data.ts'
import { setStopped } from './stopping.ts'

const VARIABLE = /^(?!(kv|lock|once)$)[A-Za-z][A-Za-z0-9_]{0,63}$/
const VARIABLES_BYTES_MAX = 32_000

type Action = (invocation: Invocation, access: Access, name: string) => Promise<number>

export const list: Run = (invocation) =>
  withAccess(invocation, (access) => listAll(invocation, access))
export const logs: Run = onName((...args) =>
  ifExisting(printLogs)(...args).catch((failure) => printOwnLogs(...args, failure)),
)
export const rollback: Run = onAnyName(rollBack)
export const start: Run = onExisting(startStopped)
export const remove: Run = onExisting(removeFunction)
export const set: Run = onAnyName(setVariable('set'))
export const secret: Run = onAnyName(setVariable('secret'))
export const unset: Run = onExisting(setVariable('unset'))
export const allow: Run = onExisting(setLimit((text) => ({ allowed: allowedOf(text) })))
export const memory: Run = onExisting(setLimit((text) => ({ memoryMb: memoryMbOf(text) })))

function onExisting(action: Action): Run {
  return onName(ifExisting(action))
}

function ifExisting(action: Action): Action {
  return async (invocation, access, name) => {
    if (await exists(access, name)) return action(invocation, access, name)
    throw new CommandError('not-found', `there is no function ${name}`)
  }
}

/** A rollback can restore a deleted function, and a setting may precede the first deploy. */
function onAnyName(action: Action): Run {
  return onName(async (invocation, access, name) => {
    const unsigned = await unsignedWarning(access, name)
    const code = await action(invocation, access, name)
    if (unsigned && !switchFlag(invocation, 'dry-run')) warn(invocation.io, unsigned)
    return code
  })
}

function onName(action: Action): Run {
  return async (invocation) => {
    const [name = ''] = invocation.args
    checkName(name)
    return withAccess(invocation, (access) => action(invocation, access, name))
  }
}

/** The client stays with its node, because a move would end the transfer of the kept classes. */
export function withAccess<T>(
  invocation: Invocation,
  work: (access: Access) => Promise<T>,
): Promise<T> {
  return withClient(invocation, 'admin', (client) => accessOf(client).then(work), {
    followLeader: false,
  })
}

/**
 * Whether the function exists, even if it has only secrets so far, or only the files of an
 * interrupted deploy or removal.
 */
async function exists({ client }: Access, name: string): Promise<boolean> {
  const prefixes = [keyOfPending(name), blobsPrefix(name), keyOfVersion(name, 0).slice(0, -1)]
  const pages = await Promise.all(
    prefixes.map((one) => client.list(one, { keysOnly: true, limit: 1 })),
  )
  return pages.some(({ items }) => items.length > 0) || (await client.get(keyOf(name))) !== null
}

// --- actions -------------------------------------------------------------------------------------

/** Deploys the previous code again. Each further rollback goes one more version back. */
async function rollBack(invocation: Invocation, access: Access, name: string): Promise<number> {
  const rolledBack = async (present: FunctionRecord): Promise<FunctionRecord> => {
    const earlier = await earlierCode(access, name, present.codeOf || Number.POSITIVE_INFINITY)
    const { settings, secrets, port, hosts, stopped, allowed, memoryMb, keepsRunning } = present
    if (earlier === null)
      throw new CommandError('not-found', `there is no earlier version of ${name} to roll back to`)
    if (present.codeOf !== 0 && !haveSameClasses(present.bindings, earlier.bindings)) {
      throw new UsageError(
        `a rollback must keep the Durable Object classes, but a migration has changed them since version ${earlier.version}`,
        'Deploy the earlier code with the present migrations and classes',
      )
    }
    // A rollback leaves the data as it is, and so also whose data the function uses.
    const bindings = withEnv(earlier.bindings, (one) => counterpartIn(present.bindings, one) ?? one)
    checkStillKept(present, bindings, await othersOf(access, name))
    return {
      ...earlier,
      bindings,
      settings,
      secrets,
      port,
      hosts,
      stopped,
      allowed,
      memoryMb,
      keepsRunning,
    }
  }
  if (switchFlag(invocation, 'dry-run')) {
    const { codeOf } = await rolledBack(await presentOf(access, name))
    reportsDryRun(invocation, {
      what: [`This deploys the code of version ${codeOf} of ${name} again.`],
      value: { name, codeOf },
    })
    return EXIT.ok
  }
  const record = await addVersion(access, name, rolledBack)
  const lines = [`${name} is as it was, now version ${record.version}`]
  return served(invocation, access, record, lines).catch((error) => {
    const hint = 'Do not repeat the rollback, which would go one more version back'
    throw Object.assign(error, { hint, retriable: false })
  })
}

/** Starts a copy that `undo` has made, or ends a pause. A repetition only waits for the hosts. */
async function startStopped(invocation: Invocation, access: Access, name: string): Promise<number> {
  const before = await presentOf(access, name)
  if (before.version === 0) throw new CommandError('bad-request', `${name} must be deployed first`)
  if (!before.stopped)
    return reportVersion(invocation, before, await rollout(access, before), [
      `${name} runs already, as version ${before.version}`,
    ])
  checkConsumers(before, await othersOf(access, name))
  const record = await setStopped(access, name, ({ stopped }) => {
    if (stopped?.is !== 'restoring' || isPaused(stopped)) return undefined
    throw new CommandError('unsafe', stoppedText(name, stopped))
  })
  return served(invocation, access, record, [`${name} runs, as version ${record.version}`])
}

function setLimit(
  changeOf: (text: string) => Pick<FunctionRecord, 'allowed' | 'memoryMb'>,
): Action {
  return async (invocation, access, name) => {
    const change = changeOf(invocation.args[1] ?? '')
    const { allowed = [] } = await presentOf(access, name)
    const record = await addVersion(access, name, async (present) => {
      if (present.version === 0)
        throw new CommandError('not-found', `${name} must be deployed first`)
      return { ...present, ...change }
    })
    const dropped = allowed.filter((one) => change.allowed?.includes(one) === false)
    if (dropped.length > 0)
      warn(invocation.io, `the list replaces the earlier one, which drops ${dropped.join(', ')}`)
    return served(invocation, access, record, [advice`${name}  ${summaryOf(record)}`])
  }
}

function setVariable(word: 'set' | 'secret' | 'unset'): Action {
  return async (invocation, access, name) => {
    const [, key = '', value = ''] = invocation.args
    // The error does not quote the invalid KEY, because the user may have typed the secret there by
    // mistake.
    if (!VARIABLE.test(key)) {
      throw new UsageError(
        'a KEY must begin with a letter, have at most 64 letters, digits or "_", and must not be kv, lock or once',
      )
    }
    const secret = word === 'secret' ? await givenSecret(invocation) : null
    const before = await presentOf(access, name)
    const wasSecret = Object.hasOwn(before.secrets, key)
    if (word === 'unset') {
      if (before.version > 0 && !wasSecret && !Object.hasOwn(before.settings, key))
        throw noVariable(name, key)
      const what = [
        `This removes the ${wasSecret ? 'secret' : 'setting'} ${key} of ${name}. A rollback does not bring it back.`,
      ]
      if (!(await mayProceed(invocation, { what, isMinor: !wasSecret, wasUnasked: true })))
        return EXIT.ok
    }
    const record = await addVersion(access, name, async (present) => {
      if (word === 'unset' && wasSecret && needsPlan(invocation)) requireAsPlanned(before, present)
      const isUnsigned = present.version === 0 && (await access.client.get(keyOf(name))) !== null
      if (isUnsigned)
        throw new CommandError(
          'not-found',
          `${name} is not signed by an administrator: deploy ${name} again first`,
        )
      if (word !== 'unset' && isBinding(present.bindings, key)) {
        throw new UsageError(
          `${key} is a binding of ${name}: choose another KEY, or take ${key} out of the wrangler file and deploy again`,
        )
      }
      if (
        word !== 'unset' &&
        present.bindings.unavailable?.[key] === HYPERDRIVE &&
        !hyperdriveOf(`${secret ?? value}`)
      )
        throw new UsageError(
          `${key} is a Hyperdrive binding, and takes a URL such as postgres://USER:PASSWORD@HOST/DATABASE or mysql://...`,
        )
      const { [key]: oldSetting, ...settings } = { ...present.settings }
      const { [key]: oldSecret, ...secrets } = { ...present.secrets }
      if (secret !== null) secrets[key] = storedSecret(secret)
      else if (word === 'set') settings[key] = value
      else if ((oldSetting ?? oldSecret) === undefined) {
        throw noVariable(name, key)
      }
      if (Buffer.byteLength(JSON.stringify([settings, secrets])) > VARIABLES_BYTES_MAX) {
        throw new UsageError(
          `settings and secrets may have at most ${VARIABLES_BYTES_MAX} bytes in all`,
        )
      }
      return { ...present, settings, secrets }
    })
    if (word === 'set' && wasSecret)
      warn(invocation.io, `${key} was a secret, and is now a setting, whose value is listed`)
    const has = word === 'unset' ? 'has no' : 'has'
    const when = record.version === 0 ? 'once it is deployed' : `now version ${record.version}`
    return served(invocation, access, record, [
      `${name} ${has} env.${key}, ${when}`,
      ...(secret instanceof Uint8Array ? [`env.${key} is bytes, not text: a Uint8Array`] : []),
    ])
  }
}

function noVariable(name: string, key: string): CommandError {
  return new CommandError('not-found', `the function ${name} has no setting or secret ${key}`)
}

async function listAll(invocation: Invocation, access: Access): Promise<number> {
  const records: unknown[] = []
  const lines: Text[] = []
  for (const name of await functionNames(access)) {
    const record = await recordAt(access, name)
    records.push(record === null ? { name, version: null } : shown(record))
    lines.push(advice`${name}  ${summaryOf(record)}`)
  }
  return report(invocation, records, lines)
}

function summaryOf(record: FunctionRecord | null): Text {
  if (record === null) return 'not signed by an administrator: deploy it again'
  const { version, crons, watch, port, hosts, settings, secrets } = record
  const parts = [
    `version ${version}`,
    port && `port ${port}`,
    ...hosts,
    ...crons.map(({ text }) => `at ${text}`),
    watch && `on changes of ${watch}`,
    record.keepsRunning && 'keeps running',
    record.retries && `retries ${record.retries}`,
    ...Object.entries(settings).map(([key, value]) => `${key}=${JSON.stringify(value)}`),
    ...Object.keys(secrets).map((key) => `${key}=[secret]`),
    record.allowed && `may reach ${record.allowed.join(',')}`,
    record.memoryMb && `at most ${record.memoryMb} MiB`,
    ...sharedStores(record.bindings.workerd).map(
      ({ kept, keeper }) => `uses the ${storeText(kept)} of ${keeper}`,
    ),
    ...engineNote(record),
    record.stopped && stoppedText(record.name, record.stopped),
  ]
  return joined(
    parts.flatMap((one) => one || []),
    '  ',
  )
}

async function removeFunction(
  invocation: Invocation,
  access: Access,
  name: string,
): Promise<number> {
  const { client } = access
  checkStillKept(await presentOf(access, name), NO_BINDINGS, await othersOf(access, name))
  const planned = needsPlan(invocation) ? await presentOf(access, name) : null
  if (planned) {
    const what = [
      `This removes ${name} with all its versions, settings and secrets. Its stored data stays.`,
      advice`  ${summaryOf(planned)}`,
    ]
    if (!(await mayProceed(invocation, { what, value: { name } }))) return EXIT.ok
  }
  await exclusively(access, name, async (held) => {
    const present = await presentOf(access, name)
    if (planned) requireAsPlanned(planned, present)
    checkStillKept(present, NO_BINDINGS, await othersOf(access, name))
    if (present.stopped?.is === 'restoring' && !isPaused(present.stopped))
      warn(
        invocation.io,
        `half of a restore stays in the bucket of ${name}: empty that before you deploy under this name`,
      )
    await keepClasses(client, present).catch((error) => {
      // A full cluster must let a function go.
      if (error?.code !== 'quota') throw error
      warn(invocation.io, `the list of the classes of ${name} could not be kept: ${error.message}`)
    })
    await whileHeld(access, held, [['delete', keyOf(name)]])
    markDone(invocation, `${name} no longer runs`)
    for (const key of Object.values(keysOfSchedule(keyOf(name))))
      await whileHeld(access, held, [['delete', key]])
    // The versions go last, so that a repetition still finds the function.
    for (const prefix of [keysOfSchedule(`${keyOf(name)}/`).newest, `${keyOf(name)}/`])
      await whileHeld(access, held, [['deleteRange', { prefix }]])
    const secrets = Object.keys(present.secrets).join(', ')
    if (secrets !== '')
      warn(invocation.io, `the secrets of ${name} are removed with it: ${secrets}`)
  })
  return report(invocation, { name }, [`removed ${name}`])
}

/**
 * Waits until each `serve` process runs the version, has failed or has timed out, then prints the
 * result. Version 0 has no code yet, so it skips the wait.
 */
async function served(
  invocation: Invocation,
  access: Access,
  record: FunctionRecord,
  lines: readonly Text[],
): Promise<number> {
  markDone(invocation, `version ${record.version} of ${record.name} is stored`)
  const nodes = record.version === 0 ? [] : await rollout(access, record)
  return reportVersion(invocation, record, nodes, lines)
}
