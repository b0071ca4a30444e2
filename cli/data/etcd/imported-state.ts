/**
 * Builds a key-value state from etcd's data. It must never omit anything, or change its meaning,
 * without a *finding* that names it. Here that is a line in the report of `snapshot from-etcd`.
 */
import { Keyspace } from '../../../node/state/kv/keyspace.ts'
import { KvMachine } from '../../../node/state/kv/kv.ts'
import { IMPORTED_LEASE_OWNER, LEASES_MAX } from '../../../node/state/kv/leases.ts'
import { KEY_BYTES_CEILING, VALUE_BYTES_CEILING } from '../../../options/config.ts'
import type { KeyValue } from '../../../protocol/etcd/messages.ts'
import { isClaim, KEY_BYTES_MAX, VALUE_BYTES_MAX } from '../../../protocol/protocol.ts'
import {
  GRANT_KEY_BYTES_MAX,
  GRANTS_MAX,
  isName,
  NAME_CHARS_MAX,
  ROLES_PER_USER_MAX,
  ROOT_ROLE,
  type UserChange,
} from '../../../protocol/users.ts'
import { CommandError } from '../../command.ts'
import { wordFor } from '../../output/words.ts'

/**
 * The message for each kind of finding. The names of the affected keys, users or roles are printed
 * after it.
 */
export const FINDINGS = {
  'unsupported-key': `a key may have at most ${KEY_BYTES_CEILING} bytes and a value ${VALUE_BYTES_CEILING}, so these keys cannot be carried`,
  'unsupported-account':
    `a name may have at most ${NAME_CHARS_MAX} printable characters, a user ${ROLES_PER_USER_MAX} roles, and a role ${GRANTS_MAX} permissions on keys ` +
    `of ${GRANT_KEY_BYTES_MAX} bytes. These exceed that or the size of the table of users, and cannot be carried`,
  'ended-lease': 'these keys are left out, because their leases ended during the copy',
  'long-key': `start every node with a higher --max-key, because these keys exceed the default of ${KEY_BYTES_MAX} bytes`,
  'large-value': `start every node with a higher --max-value, because the values of these keys exceed the default of ${VALUE_BYTES_MAX} bytes`,
  claim:
    'these keys become lock claims, which clients cannot overwrite or delete: only the end of the lease removes one',
  password:
    'etcd does not reveal passwords, so these users have none until you run `etcdctl user passwd`',
}

export interface Finding {
  readonly kind: keyof typeof FINDINGS
  /** The key, quoted as in the shell, or the user or role. */
  readonly name: string
  /** The size that exceeds a limit. */
  readonly bytes?: number
}

export class ImportedState {
  readonly #keyspace = new Keyspace()
  readonly machine = new KvMachine(this.#keyspace)
  readonly findings: Finding[] = []
  readonly #revision: number

  /**
   * Creates a state without keys at etcd's revision. Each lease begins its full TTL anew, as it
   * does in etcd after an election.
   */
  constructor(revision: number, granted: readonly { id: bigint; ttlMs: number }[]) {
    if (granted.length > LEASES_MAX) {
      const message = `a cluster holds at most ${LEASES_MAX} leases, but etcd has ${granted.length}`
      throw new CommandError('too-large', message, 'Revoke leases in etcd, or let them expire')
    }
    this.#revision = revision
    const { leases, leaseIds } = this.#keyspace
    leases.grantee = IMPORTED_LEASE_OWNER
    for (const { id, ttlMs } of granted) leases.grantAs(leaseIds.take(id, leases, 0), ttlMs)
    this.#dropHistory()
  }

  addKeys(page: readonly KeyValue[]): void {
    for (const kv of page) this.#addKey(kv)
    this.#dropHistory()
  }

  /**
   * Adds a role or a user. Roles must come first: a user is added without those of its roles that
   * were left out.
   */
  addAccount(account: UserChange): void {
    const { of, name } = account
    const roles = (account.roles ?? []).filter(
      (role) => role === ROOT_ROLE || this.#keyspace.users.find('role', role),
    )
    if (!isName(name) || this.#keyspace.users.apply({ ...account, roles }) !== 'done') {
      this.findings.push({ kind: 'unsupported-account', name: `${of} ${name}` })
    } else if (of === 'user') this.findings.push({ kind: 'password', name })
  }

  #addKey({
    key,
    value,
    modRevision: revision,
    createRevision,
    version,
    lease: id,
  }: KeyValue): void {
    const { items, leases, leaseIds } = this.#keyspace
    const note = (kind: Finding['kind'], bytes?: number) =>
      this.findings.push({ kind, name: wordFor(key), ...(bytes && { bytes }) })
    const lease = id === 0n ? 0 : leaseIds.find(id, leases)
    if (key.length > KEY_BYTES_CEILING) return void note('unsupported-key', key.length)
    if (value.length > VALUE_BYTES_CEILING) return void note('unsupported-key', value.length)
    if (id !== 0n && lease === 0) return void note('ended-lease')
    if (key.length > KEY_BYTES_MAX) note('long-key', key.length)
    if (value.length > VALUE_BYTES_MAX) note('large-value', value.length)
    if (isClaim({ key, lease })) note('claim')
    this.#keyspace.put(items.find(key), {
      key,
      value,
      revision,
      createRevision,
      version,
      lease,
      mediaType: '',
    })
  }

  /**
   * Resets to etcd's revision with an empty history. `Keyspace.put` records each key as the newest
   * change, but keys do not arrive by revision.
   */
  #dropHistory(): void {
    this.#keyspace.revision = this.#revision
    this.#keyspace.history.restart(this.#revision)
  }
}
