/**
 * Takes the restore point before a command deletes many keys or files, and says how to undo that.
 */
import { commandAt, type UndoKind } from '../../backup/undo/wanted.ts'
import { CommandError } from '../../base/command-error.ts'
import { advice } from '../../base/pure/advice.ts'
import { type WayBack, wayBackFrom } from '../../client/admin/before-delete.ts'
import type { Client } from '../../client/client.ts'
import { FUNCTIONS_PREFIX } from '../../protocol/app-storage.ts'
import type { ShellClient, View } from '../output/types.ts'

/** What is deleted, as `undo` names it. */
export interface Doomed {
  readonly kind: UndoKind
  readonly name: string
}

export class DeleteGuard {
  readonly #doomed: Doomed
  readonly #isWithoutPoint: boolean
  /** What the user has read before confirming. It is null in a script. */
  #preview: WayBack | null = null

  constructor({ kind, name }: Doomed, isWithoutPoint = false) {
    // The printed command must be plain text. A shorter prefix does too, since it only brings back.
    this.#doomed = { kind, name: name.replace(/[\p{C}\ufffd].*/su, '') }
    this.#isWithoutPoint = isWithoutPoint
  }

  /** Returns the line of the plan that says what can bring the data back. */
  async preview(client: ShellClient, view: Pick<View, 'confirm' | 'signal'>): Promise<string> {
    this.#preview = await this.#ask(client, view, view.confirm !== null, true)
    return this.#preview.text
  }

  /**
   * Call it right before the first delete. It prints now, because the command may be interrupted.
   */
  async takePoint(
    client: ShellClient,
    view: Pick<View, 'confirm' | 'signal' | 'remark'>,
  ): Promise<void> {
    const preview = this.#preview
    if (preview?.hasPoint === false) return
    const { point, isOff, text } = await this.#ask(client, view, preview !== null, false)
    const { kind, name } = this.#doomed
    if (point !== null) {
      const wanted = { kind, from: name, to: name, isMissingOnly: kind !== 'app' }
      view.remark(advice`To undo this: ${commandAt(wanted, point)}`)
    } else if (preview === null) {
      if (!isOff) view.remark(text)
    } else if ((await view.confirm?.([text])) === false)
      throw new CommandError('not-confirmed', '"yes" was not typed, so nothing was changed')
  }

  #ask(
    client: ShellClient,
    { signal }: Pick<View, 'signal'>,
    isConfirmed: boolean,
    isDryRun: boolean,
  ): Promise<WayBack> {
    const { kind, name } = this.#doomed
    const [what, isWithoutPoint] = [`${kind} ${name}`, this.#isWithoutPoint]
    const request = { what, isDryRun, isWithoutPoint }
    const by = isConfirmed ? 'confirmed' : 'script'
    return wayBackFrom(client as Client, { ...request, kind: by }, { signal })
  }
}

export function keysUnder(prefix: string | Uint8Array): Doomed {
  const name = typeof prefix === 'string' ? prefix : new TextDecoder().decode(prefix)
  if (!name.startsWith(FUNCTIONS_PREFIX)) return { kind: 'keys', name }
  return { kind: 'app', name: name.split('/')[1] || 'NAME' }
}
