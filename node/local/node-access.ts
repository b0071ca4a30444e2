/**
 * Who may use this node beyond the holders of tokens: the setting `access`, and the revoked links
 * to files.
 */

import type { NodeOptions } from '../../options/config.ts'
import { type AccessSetting, CALLERS_PREFIX, STRICT_LEVEL } from '../../protocol/access-setting.ts'
import { rangeOf } from '../../protocol/kv/keys.ts'
import { OWN_KEYS_LEVEL } from '../../protocol/levels.ts'
import { REVOKED_LINKS_NOTE } from '../../protocol/notes.ts'
import { BY_NAME } from '../../protocol/users.ts'
import type { Feature } from '../features.ts'
import type { Asking } from '../gateway/access/access.ts'
import { User } from '../gateway/requests/users/user-service.ts'
import { featureLevelOf } from '../members/feature-level.ts'
import type { Runtime } from '../runtime/runtime.ts'
import type { NodeStatus } from '../service.ts'

const NAMES_MAX = 20
const NAME_CHARS_MAX = 60
const ALL_APPS = rangeOf(Buffer.from(CALLERS_PREFIX))

export function revokedLinksOf(runtime: Runtime): string {
  return runtime.notes[REVOKED_LINKS_NOTE] ?? ''
}

export class NodeAccess implements Feature {
  readonly #runtime: Runtime
  readonly #options: NodeOptions
  /** The programs that have called without a token since this node has started. */
  readonly #tokenless = new Set<string>()

  constructor(runtime: Runtime, options: NodeOptions) {
    this.#runtime = runtime
    this.#options = options
  }

  /** Any value but `open` counts as `strict`, such as one that only another release knows. */
  get setting(): AccessSetting {
    return this.#chosen === 'open' || this.#awaitsLevel ? 'open' : 'strict'
  }

  get skipsOwnKeys(): boolean {
    const record = this.#runtime.replica?.committed
    // A node that knows no configuration yet takes no write.
    return !record || featureLevelOf(record) >= OWN_KEYS_LEVEL
  }

  get #chosen(): unknown {
    return this.#runtime.newestRecord?.settings.access ?? this.#options.access
  }

  /** Whether members of the previous release may still admit callers that this one refuses. */
  get #awaitsLevel(): boolean {
    const record = this.#runtime.newestRecord
    return record !== null && featureLevelOf(record) < STRICT_LEVEL && this.#chosen !== 'strict'
  }

  noteTokenless({ headers }: Asking): void {
    if (!this.#awaitsLevel || this.#tokenless.size >= NAMES_MAX) return
    // The client library has no User-Agent, and turns to its user's token when it is refused.
    const name = headers['user-agent'] ?? (headers.upgrade ? null : 'an HTTP client')
    if (name) this.#tokenless.add(name.replace(/[^ -~]/g, '').slice(0, NAME_CHARS_MAX))
  }

  status(): Pick<NodeStatus, 'access'> {
    const { setting } = this
    // Only Linux tells who is at the other end of a connection.
    const isOpen = setting === 'open' && !this.#options.requireToken && process.platform === 'linux'
    const open = isOpen ? ['local-programs'] : []
    return { access: { setting, open, ...(this.#awaitsLevel && { ending: this.#ending(isOpen) }) } }
  }

  #ending(isOpen: boolean): string[] {
    const runtime = this.#runtime
    const { tlsClientCa, functions, machine, machineExec } = this.#options
    const seen = [...this.#tokenless].join(', ')
    const roaming = (runtime.users()?.list('user') ?? [])
      .filter(({ roaming, state }) => roaming && state === 'active')
      .filter(({ name }) => !new User(runtime, name, BY_NAME).mayRead(ALL_APPS))
      .slice(0, NAMES_MAX)
      .map(({ name }) => name)
      .join(', ')
    return [
      isOpen &&
        this.#chosen !== 'open' &&
        `local programs without a token${seen && `, such as ${seen}`}`,
      tlsClientCa !== null && 'a client certificate that names no user',
      functions && 'an app on the built-in engine that uses keys beyond the grants of fn_NAME',
      roaming && `calls of apps without a --call grant, by ${roaming}`,
      !machine && !machineExec && 'a write token or a wide grant that changes an app or a volume',
    ].filter((text) => typeof text === 'string' && text !== '') as string[]
  }
}
