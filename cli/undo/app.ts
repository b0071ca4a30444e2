/**
 * Brings a function back with its data. Its record says `restoring` from before the first write
 * until after the last, so it never runs on half of a restore, even if this command dies.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { prefixesOfNamespace } from '../../functions/bindings/kv-namespace.ts'
import { type Access, earlierTokensOf } from '../../functions/host/access.ts'
import { hostsOf } from '../../functions/host/presence.ts'
import { blobsPrefix } from '../../functions/store/blobs.ts'
import {
  decodeRecordText,
  type FunctionRecord,
  keyOf,
  openWithAny,
  type Stopped,
} from '../../functions/store/record.ts'
import {
  type Draft,
  exclusively,
  functionNames,
  recordAt,
  writeVersion,
} from '../../functions/store/versions.ts'
import { bucketOf, ownPrefixOf, prepareAccount } from '../../functions/workerd/account.ts'
import { Registry } from '../../functions/workerd/cluster/registry.ts'
import type { StateReader } from '../../node/backup/state-reader.ts'
import { HOST_PORTS_OPERATION, type HostPorts } from '../../protocol/host-ports.ts'
import { CommandError } from '../command.ts'
import { checkAddressesAreFree } from '../functions/addresses.ts'
import type { Pass } from './differences.ts'
import { undoFiles } from './files.ts'
import { undoKeys } from './keys.ts'

const STOP_MS_MAX = 60_000

export class AppUndo {
  /** What the user should know before agreeing. */
  readonly notes: string[] = []
  readonly #access: Access
  readonly #old: FunctionRecord
  readonly #name: string
  /** The KV namespaces to restore. */
  readonly #namespaces: Set<string>

  private constructor(access: Access, old: FunctionRecord, name: string) {
    this.#access = access
    this.#old = old
    this.#name = name
    this.#namespaces = new Set(Object.values(old.bindings.kv))
  }

  static async of(access: Access, state: StateReader, from: string, to: string): Promise<AppUndo> {
    const undo = new AppUndo(access, await recordIn(state, access, from), to)
    const present = await recordAt(access, to)
    if (from !== to && present !== null && !present.stopped)
      throw new CommandError('not-empty', `a copy needs a free name, but the function ${to} exists`)
    if (present === null)
      await checkAddressesAreFree(access, { ...undo.#draftOver(null), name: to })
    undo.notes.push(
      from === to
        ? `${to} gets the code of version ${undo.#old.codeOf}. It stops meanwhile, and its requests wait.`
        : `${to} does not run until: raft-p2p functions start ${to}`,
    )
    for (const other of from === to ? await functionNames(access) : []) {
      for (const id of other === to
        ? []
        : Object.values((await recordAt(access, other))?.bindings.kv ?? {})) {
        if (undo.#namespaces.delete(id))
          undo.notes.push(
            `The KV namespace ${id} stays as it is, because ${other} uses it too. \`undo keys\` restores ${prefixesOfNamespace(id).join(' and ')}`,
          )
      }
    }
    return undo
  }

  async pass(pass: Pass): Promise<void> {
    const [from, to] = [this.#old.name, this.#name]
    await undoKeys({ ...pass, isMissingOnly: true }, blobsPrefix(from), blobsPrefix(to))
    await undoKeys(pass, ownPrefixOf(from), ownPrefixOf(to))
    for (const id of this.#namespaces) {
      const [olds, news] = [prefixesOfNamespace(id), prefixesOfNamespace(this.#namespaceFor(id))]
      for (const at of [0, 1] as const) await undoKeys(pass, olds[at], news[at])
    }
    if (this.#old.bindings.workerd)
      await undoFiles(pass, { bucket: bucketOf(from), key: '' }, { bucket: bucketOf(to), key: '' })
  }

  /** `secure` takes the point from which this restore can be undone, and `write` runs the pass. */
  run(
    restoring: Stopped & { is: 'restoring' },
    secure: () => Promise<void>,
    write: (signal: AbortSignal) => Promise<void>,
  ): Promise<FunctionRecord> {
    const [access, name] = [this.#access, this.#name]
    return exclusively(access, name, async (signal) => {
      const store = (draft: Draft): Promise<FunctionRecord> =>
        writeVersion(access, name, () => draft, signal)
      const present = await recordAt(access, name)
      const draft = this.#draftOver(present)
      const before = present?.stopped
      if (present === null || before?.is === 'copy') await secure()
      else if (before === undefined || before.isWhole) {
        // The function stops before the point, so that this has its last acknowledged write.
        await store({ ...present, stopped: { ...restoring, isWhole: true } })
        await untilStopped(access, name)
          .then(secure)
          .catch(async (error) => {
            await store({ ...present, stopped: undefined })
            throw error
          })
      }
      await store({ ...(present ?? { ...draft, codeOf: this.#old.codeOf }), stopped: restoring })
      await untilStopped(access, name)
      await write(signal)
      if (draft.bindings.workerd) await prepareAccount(access.client, { ...draft, name })
      return store(draft)
    })
  }

  /**
   * As in a rollback, the present secrets, settings and addresses stay. A copy has no addresses.
   */
  #draftOver(present: FunctionRecord | null): Draft {
    const { codeOf: _, ...old } = this.#old
    const { settings, secrets, port, hosts } = present ?? old
    if (old.name === this.#name) return { ...old, settings, secrets, port, hosts }
    const kv = Object.fromEntries(
      Object.entries(old.bindings.kv).map(([binding, id]) => [binding, this.#namespaceFor(id)]),
    )
    return {
      ...old,
      bindings: { ...old.bindings, kv },
      port: null,
      hosts: [],
      stopped: { is: 'copy' },
    }
  }

  #namespaceFor(id: string): string {
    return this.#old.name === this.#name ? id : `${id}-${this.#name}`
  }
}

/** The record must be signed with a token that counted at the point's time, or later. */
async function recordIn(state: StateReader, access: Access, name: string): Promise<FunctionRecord> {
  const sealed = await state.value('keys', keyOf(name))
  if (sealed === null)
    throw new CommandError(
      'not-found',
      `the restore point has no function ${name}`,
      'Choose an earlier one with --at: raft-p2p points',
    )
  const { epoch } = (await access.client.admin('token')) as { readonly epoch: number }
  const { retired, trusted } = await earlierTokensOf(access)
  const then = state.record?.access
  const tokens = [...retired, ...trusted].slice(
    (then?.rekeying?.sinceEpoch ?? then?.epoch ?? 0) - epoch - 1,
  )
  const record = openWithAny(name, decodeRecordText(sealed), [...trusted, ...tokens])
  if (record !== null && record.stopped?.is !== 'restoring') return record
  if (record?.stopped?.is === 'restoring' && record.stopped.isWhole)
    return { ...record, stopped: undefined }
  throw new CommandError(
    'unsafe',
    record
      ? `${name} was in the middle of a restore at that point`
      : `no token of this cluster has signed ${name} in that point`,
    'Choose another point with --at',
  )
}

async function untilStopped(access: Access, name: string): Promise<void> {
  const { client } = access
  const { sharedKey } = (await client.admin(HOST_PORTS_OPERATION)) as HostPorts
  const registry = new Registry(() => client, sharedKey)
  for (const endMs = performance.now() + STOP_MS_MAX; performance.now() < endMs; await sleep(100)) {
    const isServed = (await hostsOf(access)).some(
      ({ functions }) => typeof functions?.[name]?.version === 'number',
    )
    if (!isServed && !(await registry.list()).instances.some((one) => one.name === name)) return
  }
  throw new CommandError(
    'timeout',
    `${name} must stop on all machines, but still runs after ${STOP_MS_MAX / 1000} s`,
  )
}
