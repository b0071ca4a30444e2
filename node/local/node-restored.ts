/**
 * What a node does because its cluster was restored or recovered: it takes the zone and capacity of
 * the former member with its name, and in a trial copy (`backup restore --drill`) it refuses the
 * operations that would reach outside the copy.
 */
import { isObject, listOf, objectOf, text } from '../../base/pure/shapes.ts'
import type { NodeOptions } from '../../options/config.ts'
import { DRILL_NOTE, FORMER_LAYOUT_NOTE, noteValue } from '../../protocol/notes.ts'
import type { MemberSettings } from '../../protocol/objects.ts'
import type { NodeStatus } from '../../protocol/status.ts'
import { WEBHOOK_NOTE } from '../../protocol/webhook.ts'
import type { Feature } from '../features.ts'
import { MEMBERS_MAX, NAME_CHARS_MAX } from '../raft/configuration.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { isMemberSettings } from '../state/catalog/records.ts'
import { refused } from './note-admin.ts'

interface NodeRestoredParts {
  readonly runtime: Runtime
  readonly options: Pick<NodeOptions, 'zone' | 'capacity'>
  readonly setLayout: (memberId: number, settings: MemberSettings) => Promise<unknown>
}

const isFormerLayout = listOf(
  objectOf({ name: text(NAME_CHARS_MAX), settings: isMemberSettings }),
  MEMBERS_MAX,
)
const isOrdered = objectOf({ acme: text(4096) })

/**
 * A default name ends with four digits of the node's key. This removes them, because a new node has
 * another key.
 */
export function lastingName(name: string, nodeKey: string): string {
  return name.endsWith(`-${nodeKey.slice(0, 4)}`) ? name.slice(0, -5) : name
}

export class NodeRestored implements Feature {
  readonly #parts: NodeRestoredParts
  #isDue = true

  constructor(parts: NodeRestoredParts) {
    this.#parts = parts
  }

  status(): Pick<NodeStatus, 'isDrill'> {
    return DRILL_NOTE in this.#parts.runtime.notes ? { isDrill: true } : {}
  }

  guard(name: string, args: unknown, run: () => Promise<unknown>): Promise<unknown> {
    if (!this.status().isDrill || !isObject(args)) return run()
    const isNote = name === 'notes.set' && args.text !== ''
    const reason =
      (name === 'backup.schedule' && args.schedule !== null && 'makes no backups') ||
      (isNote && args.name === WEBHOOK_NOTE && 'sends no alerts') ||
      (isNote && noteValue(`${args.text}`, isOrdered) && 'orders no certificates')
    return reason ? refused('bad-request', `this cluster is a drill, which ${reason}`) : run()
  }

  tick(): void {
    const { runtime } = this.#parts
    if (!this.#isDue || !(FORMER_LAYOUT_NOTE in runtime.notes) || !runtime.readiness().ready) return
    this.#isDue = false
    // A failure is retried. For example, the capacity 0 is refused until another member has joined.
    this.#inheritLayout().catch(() => {
      this.#isDue = true
    })
  }

  /**
   * Takes over the zone and capacity of the former member with this name, unless a flag or a later
   * change has set them.
   */
  async #inheritLayout(): Promise<void> {
    const { runtime, options, setLayout } = this.#parts
    const { name, nodeId, memberId } = runtime.status()
    const all = noteValue(runtime.notes[FORMER_LAYOUT_NOTE] ?? '', isFormerLayout) ?? []
    const former = all.find((one) => one.name === lastingName(name, nodeId))
    if (former === undefined || memberId === null) return
    for (const field of ['zone', 'capacity'] as const) {
      const known = options[field] ?? runtime.replica?.keyHistory?.catalog?.member(memberId)[field]
      if (known === undefined && field in former.settings)
        await setLayout(memberId, { [field]: former.settings[field] })
    }
  }
}
