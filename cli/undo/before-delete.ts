/**
 * Takes the restore point before a command deletes many keys or files, and says how to undo that.
 */

import { commandAt, isWhole, type UndoKind } from '../../backup/undo/wanted.ts'
import { isLasting, isSpared } from '../../backup/user-keys.ts'
import { CommandError, failureOf } from '../../base/command-error.ts'
import { advice, plain, type Text } from '../../base/pure/advice.ts'
import { escapeControls } from '../../base/text/escape.ts'
import { undoPrefixOf, type WayBack, wayBackFrom } from '../../client/admin/before-delete.ts'
import type { BytesLike, Client, KvItem } from '../../client/client.ts'
import { FUNCTIONS_PREFIX } from '../../protocol/app-storage.ts'
import { isInRange, rangeOf } from '../../protocol/kv/keys.ts'
import { toBytes } from '../../protocol/kv/transaction.ts'
import { overlaps, VOLUME_KEYS, withoutOwnKeys } from '../../protocol/own-keys.ts'
import { ownKeysText, volumeKeyOf } from '../../protocol/volumes.ts'
import type { ShellClient, View } from '../output/types.ts'

const REFUSALS = ['unauthorised', 'bad-request', 'too-large']
const APP_KEY = new RegExp(`^${FUNCTIONS_PREFIX}([a-z\\d-]+)(/|$)`)

/** Describes what is deleted, in the terms that `undo` needs to restore it. */
export interface Deletion {
  readonly kind: UndoKind
  readonly name: string
  /** Whether the name covers more than is deleted. */
  readonly isWider?: boolean
  /** Sentences that say what the undo does not bring back. */
  readonly notes?: readonly string[]
}

export class DeleteGuard {
  readonly #deletion: Deletion
  readonly #isWithoutPoint: boolean
  /** The way to undo the delete that the user saw before confirming. Null in a script. */
  #preview: WayBack | null = null

  constructor(deletion: Deletion, isWithoutPoint = false) {
    this.#deletion = deletion
    this.#isWithoutPoint = isWithoutPoint
  }

  /** Returns the line of the plan that says what can bring the data back. */
  async preview(client: ShellClient, view: Pick<View, 'confirm' | 'signal'>): Promise<string> {
    this.#preview = await this.#ask(client, view, view.confirm !== null, true)
    const { text, hasPoint } = this.#preview
    return [text, ...((hasPoint && this.#deletion.notes) || [])].join(' ')
  }

  async expectsPoint(client: ShellClient, view: Pick<View, 'signal'>): Promise<boolean> {
    return (this.#preview ?? (await this.#ask(client, view, false, true))).hasPoint
  }

  /**
   * Takes the restore point and runs `remove`. Then it prints the command that undoes the delete,
   * unless the cluster refused the delete.
   */
  async run<T>(
    client: ShellClient,
    view: Pick<View, 'confirm' | 'signal' | 'remark'>,
    remove: (hasPoint: boolean) => Promise<T>,
  ): Promise<T> {
    const preview = this.#preview
    if (preview?.hasPoint === false) return remove(false)
    const taken = await this.#ask(client, view, preview !== null, false)
    if (!taken.hasPoint && preview !== null && (await view.confirm?.([taken.text])) === false)
      throw new CommandError('not-confirmed', '"yes" was not typed, so nothing was changed')
    const isTold = preview !== null || taken.isOff
    const lines = taken.hasPoint ? this.#undoLines(taken) : isTold ? [] : [taken.text]
    try {
      return await remove(taken.hasPoint)
    } catch (error) {
      if (REFUSALS.includes(failureOf(error).code)) lines.length = 0
      throw error
    } finally {
      for (const line of lines) view.remark(line)
    }
  }

  #undoLines({ point, isOfUser }: WayBack): Text[] {
    const { kind, name, isWider, notes = [] } = this.#deletion
    const from = undoPrefixOf(name)
    const command = commandAt({ kind, from, to: from, isMissingOnly: !isWhole(kind) }, point)
    const more = isWider || from !== name ? ', and later deletes under a wider prefix' : ''
    const what = `this${isWhole(kind) ? `, and all later changes of the ${kind}'s data` : more}`
    // For a named user, print the command without cluster flags. An administrator must run it, and
    // those flags would select the user's credentials.
    const line = isOfUser
      ? `An administrator can undo ${what}: ${plain(command)}`
      : advice`To undo ${what}: ${command}`
    return [line, ...notes]
  }

  #ask(
    client: ShellClient,
    { signal }: Pick<View, 'signal'>,
    isConfirmed: boolean,
    isDryRun: boolean,
  ): Promise<WayBack> {
    const { kind, name } = this.#deletion
    const what = `${kind} ${name}`
    const isWithoutPoint = this.#isWithoutPoint
    const request = { what, isDryRun, isWithoutPoint }
    const by = isConfirmed ? 'confirmed' : 'script'
    return wayBackFrom(client as Client, { ...request, kind: by }, { signal })
  }
}

/**
 * Returns whether a delete of this prefix covers a key, which is false for the keys of apps and
 * volumes that it skips. Throws if it would delete a volume's base or log, before a restore point
 * is taken for a delete that the node would refuse.
 */
export async function coveredBy(
  client: ShellClient,
  prefix: BytesLike,
  { signal }: Pick<View, 'signal'>,
): Promise<(item: KvItem) => boolean> {
  const range = rangeOf(toBytes(prefix))
  const { volumes = [] } = overlaps(range, VOLUME_KEYS) ? await client.status({ signal }) : {}
  const parts = withoutOwnKeys(range, () => volumes.map(({ name }) => name))
  return ({ key }) => {
    if (!parts.some((part) => isInRange(key, part))) return false
    const { name, role } = volumeKeyOf(key) ?? {}
    const volume = role !== 'leased' && volumes.find((one) => one.name === name)
    if (volume) throw new CommandError('unsafe', ownKeysText(volume.name))
    return true
  }
}

/**
 * Describes a delete of the keys with this prefix. `items` are those keys, or the first of them.
 */
export function keysUnder(prefix: string | Uint8Array, items: readonly KvItem[]): Deletion {
  const name = typeof prefix === 'string' ? prefix : new TextDecoder().decode(prefix)
  const keys = items.map(({ key }) => new TextDecoder().decode(key))
  const [app, ...others] = new Set(keys.flatMap((key) => APP_KEY.exec(key)?.[1] ?? []))
  if (name.startsWith(FUNCTIONS_PREFIX)) {
    const notes = others.length > 0 ? [`Repeat that for each other app, such as ${others[0]}`] : []
    return { kind: 'app', name: app ?? name.split('/')[1] ?? '', notes }
  }
  const [lost] = items.filter((item) => !isLasting(item) || isSpared(item.key, name))
  const example = lost && escapeControls(new TextDecoder().decode(lost.key))
  const note = `That leaves out the keys of leases, jobs and apps, such as ${example}`
  return { kind: 'keys', name, notes: lost ? [note] : [] }
}
