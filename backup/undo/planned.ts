/**
 * Lets an undo or a command change only what its plan has shown, while other clients write
 * (rule 63).
 */
import { escapeControls } from '../../base/text/escape.ts'
import { counted } from '../../diagnosis/objects.ts'

const EXAMPLES_MAX = 5

/** The version of a key or file that does not exist. */
export const ABSENT = 0

/**
 * The keys or files that a plan changes, each with the version that it had when the plan was made.
 * A key's version is its revision. The caller makes each write conditional on that version, and
 * calls `keep` if the condition fails.
 */
export class PlannedVersions {
  readonly #versions = new Map<string, number>()
  readonly #kept = new Set<string>()

  get size(): number {
    return this.#versions.size
  }

  /** The number of items that have changed since the plan, and were therefore left alone. */
  get keptCount(): number {
    return this.#kept.size
  }

  /** The result of a command has this field only if an item was kept. */
  get json(): { readonly changedSincePlan?: number } {
    return this.#kept.size === 0 ? {} : { changedSincePlan: this.#kept.size }
  }

  /** The lines that report the kept items. Empty if there are none. */
  get lines(): string[] {
    const { size } = this.#kept
    if (size === 0) return []
    const names = [...this.#kept].slice(0, EXAMPLES_MAX)
    return [
      `${counted(size, 'item has', 'items have')} changed since the plan, and ${size === 1 ? 'was left as it is' : 'were left as they are'}:`,
      ...names.map((name) => `  ${escapeControls(Buffer.from(name, 'latin1').toString())}`),
      ...(size > names.length ? [`  and ${size - names.length} more`] : []),
    ]
  }

  /** Adds an item to the plan. Null removes it, which is done once it has been changed. */
  set(name: Name, version: number | null): void {
    if (version === null) this.#versions.delete(packed(name))
    else this.#versions.set(packed(name), version)
  }

  entries(): Iterable<readonly [packedName: string, version: number]> {
    return this.#versions
  }

  versionOf(name: Name): number | undefined {
    return this.#versions.get(packed(name))
  }

  /** Whether the plan changes the item at this version. If not, the item is reported as kept. */
  admits(name: Name, version: number): boolean {
    if (this.versionOf(name) === version) return true
    this.keep(name)
    return false
  }

  keep(name: Name): void {
    this.#kept.add(packed(name))
  }
}

type Name = string | Uint8Array

/**
 * Turns a name into a map key. It uses latin1, because two different byte strings may decode to the
 * same UTF-8 text.
 */
function packed(name: Name): string {
  return Buffer.from(name).toString('latin1')
}
