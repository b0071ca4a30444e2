/**
 * The replicated table of users and roles. It holds only hashes of tokens and passwords, but an S3
 * secret that was set for a user is stored in clear. Cloning is O(1). Pure.
 */
import { decodeAsciiJson, encodeAsciiJson } from '../../../../base/pure/ascii-json.ts'
import {
  type Checked,
  flag,
  hex,
  integer,
  listOf,
  objectOf,
  oneOf,
  optional,
  orNull,
  text,
} from '../../../../base/pure/shapes.ts'
import {
  type ByteReader,
  ByteWriter,
  MalformedError,
  startsWith,
} from '../../../../protocol/bytes.ts'
import {
  BY_NAME_OR_WRITER,
  type ChangeOutcome,
  GRANTS_MAX,
  type Grant,
  headBytesOf,
  isGrant,
  isName,
  type Principal,
  principalIn,
  ROLES_PER_USER_MAX,
  ROOT_ROLE,
  S3_SECRET_CHARS_MAX,
  type UserChange,
} from '../../../../protocol/users.ts'
import { hashItem, type Lanes, MultisetHash } from '../../hash.ts'
import { createSortedMap, type SortedMap } from '../../ordered-map.ts'
import { type Rights, rightsFrom } from './rights.ts'

/**
 * The limits on the JSON of one account and of all. They do not count towards `max-state`, so a
 * user can be revoked in a full state.
 */
const ACCOUNT_BYTES_MAX = 256 * 1024
const TABLE_BYTES_MAX = 8 * 1024 * 1024
const CACHED_HEADS_MAX = 4096
const HASH_TAG = Uint8Array.of(0x75)
const WRITER = rightsFrom(0, 'writer', [])

/** A user or a role. For a role only the name and the grants matter. */
const isAccount = objectOf({
  of: oneOf(['user', 'role']),
  name: isName,
  /**
   * The table's `serial` when the account was added. A later user of the same name has another id,
   * and so does not own its leases.
   */
  id: integer(0),
  /**
   * The table's `serial` when the user was added, or last revoked or given credentials. A token or
   * password check of an older generation is void.
   */
  generation: integer(0),
  /**
   * A removed user stays as a tombstone. Otherwise a client certificate of that name would get the
   * write role on all keys (BY_NAME_OR_WRITER).
   */
  state: oneOf(['active', 'revoked', 'removed']),
  tokenHash: orNull(hex(64)),
  passwordHash: orNull(text(256)),
  grants: listOf(isGrant, GRANTS_MAX),
  roles: listOf(isName, ROLES_PER_USER_MAX),
  /**
   * Signatures need the secret itself. It is not encrypted, so that it outlasts a restore under a
   * new topic.
   */
  s3Secret: optional(text(S3_SECRET_CHARS_MAX)),
  /** Whether its last token was a roaming one (protocol/secure/roaming-token.ts). */
  roaming: optional(flag),
})
export type Account = Checked<typeof isAccount>

export type UserDirectory = Pick<Users, 'serial' | 'find' | 'list' | 'userWithToken' | 'rightsOf'>

interface KnownHead {
  readonly head: Uint8Array
  readonly rights: Rights
}

export class Users {
  /**
   * A counter of changes, which supplies ids and generations. It starts at BY_NAME_OR_WRITER, so
   * that no generation equals that value or BY_NAME.
   */
  serial: number
  /** The users and the roles, each by its percent-encoded name. */
  readonly #accounts: Readonly<Record<Account['of'], SortedMap<string, Account>>>
  /** Maps a token's hash to its user. Invariant: it holds exactly the users that have a token. */
  readonly #byToken: SortedMap<string, Account>
  readonly #hash: MultisetHash
  #bytes: number
  /**
   * A cache of the rights of active users, by their percent-encoded names. Each change clears it.
   */
  readonly #rights = new Map<string, { readonly generation: number; readonly rights: Rights }>()
  /**
   * A request of a user comes in an *envelope*, whose head names that user (protocol/users.ts).
   * This is a cache of recent heads with their rights, by `slotOf`. A hit spares decoding the name.
   * Each change clears it.
   */
  readonly #heads = new Map<number, KnownHead>()
  /**
   * The last hit in `#heads`, because a user's requests tend to follow each other. Each change
   * clears it.
   */
  #lastHead: KnownHead | null = null

  /** Creates an empty table, or a copy-on-write clone of `from`. */
  constructor(from?: Users) {
    const copy = (of: Account['of']): SortedMap<string, Account> =>
      from ? from.#accounts[of].clone() : createSortedMap()
    this.serial = from?.serial ?? BY_NAME_OR_WRITER
    this.#accounts = { user: copy('user'), role: copy('role') }
    this.#byToken = from ? from.#byToken.clone() : createSortedMap()
    this.#hash = new MultisetHash(from ? from.#hash.lanes : undefined)
    this.#bytes = from ? from.#bytes : 0
  }

  /** The hash of the table. It is zero before the first change. */
  get lanes(): Lanes {
    const sum = new MultisetHash(this.#hash.lanes)
    if (this.serial > BY_NAME_OR_WRITER) sum.add(hashItem(HASH_TAG, HASH_TAG, this.serial))
    return sum.lanes
  }

  /** Returns null if there is no such user or role, or it was removed. */
  find(of: Account['of'], name: string): Account | null {
    const account = isName(name) ? this.#accounts[of].get(encodeURIComponent(name)) : undefined
    return account === undefined || account.state === 'removed' ? null : account
  }

  list(of: Account['of']): Account[] {
    const all = this.#accounts[of].valuesArray().filter(({ state }) => state !== 'removed')
    return all.sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  userWithToken(tokenHash: string): Account | null {
    return this.#byToken.get(tokenHash) ?? null
  }

  /**
   * Returns the caller's current rights, or null if its user is unknown, revoked or removed, or got
   * new credentials after the caller authenticated. With BY_NAME_OR_WRITER an unknown user gets a
   * writer's rights instead.
   */
  rightsOf({ key, generation }: Principal): Rights | null {
    let known = this.#rights.get(key)
    if (known === undefined) {
      const user = this.#accounts.user.get(key)
      if (user === undefined) return generation === BY_NAME_OR_WRITER ? WRITER : null
      if (user.state !== 'active') return null
      const grants = user.grants.concat(
        user.roles.flatMap((role) => this.find('role', role)?.grants ?? []),
      )
      const rank = user.roles.includes(ROOT_ROLE) ? 'root' : 'user'
      known = { generation: user.generation, rights: rightsFrom(user.id, rank, grants) }
      this.#rights.set(key, known)
    }
    return generation <= BY_NAME_OR_WRITER || generation === known.generation ? known.rights : null
  }

  /** As `rightsOf`, for the user that an envelope names. Throws MalformedError. */
  rightsIn(envelope: Uint8Array): Rights | null {
    const last = this.#lastHead
    if (last !== null && startsWith(envelope, last.head)) return last.rights
    const slot = slotOf(envelope)
    const known = this.#heads.get(slot)
    if (known !== undefined && startsWith(envelope, known.head)) {
      this.#lastHead = known
      return known.rights
    }
    const rights = this.rightsOf(principalIn(envelope))
    // Only users are cached, because the name of an unknown caller may be long.
    if (rights === null || rights === WRITER) return rights
    const head = new Uint8Array(envelope.subarray(0, headBytesOf(envelope)))
    this.#heads.set(slot, { head, rights })
    return rights
  }

  /** Makes the whole change, or none of it. */
  apply(change: UserChange): ChangeOutcome {
    const { action, of, name } = change
    const before = this.find(of, name)
    if ((before === null) !== (action === 'add'))
      return before === null ? `no-${of}` : `${of}-exists`
    const after = this.#changed(before ?? blank(of, name, this.serial + 1), change)
    if (typeof after === 'string') return after
    if (action === 'add' || action === 'grant') {
      const bytes = encoded(after).length
      const total = this.#bytes + bytes - (before === null ? 0 : encoded(before).length)
      if (!isAccount(after) || bytes > ACCOUNT_BYTES_MAX || total > TABLE_BYTES_MAX)
        return 'too-many'
    }
    this.serial++
    this.#set(after)
    if (of === 'role' && action === 'remove') {
      for (const user of this.list('user').filter(({ roles }) => roles.includes(name))) {
        this.apply({ action: 'ungrant', of: 'user', name: user.name, roles: [name] })
      }
    }
    return 'done'
  }

  #changed(before: Account, change: UserChange): Account | ChangeOutcome {
    const {
      grants = [],
      roles = [],
      tokenHash = before.tokenHash,
      passwordHash = before.passwordHash,
    } = change
    const generation = this.serial + 1
    const { s3Secret: _, ...keyless } = before
    const { roaming = false } = change.tokenHash === undefined ? before : change
    const named = new Map(grants.map((grant) => [keysOf(grant), isGrant.pick(grant)]))
    const others = before.grants.filter((grant) => !named.has(keysOf(grant)))
    switch (change.action) {
      case 'add':
      case 'grant': {
        if (roles.some((role) => role !== ROOT_ROLE && this.find('role', role) === null))
          return 'no-role'
        const credentials =
          change.action === 'add' ? { tokenHash, passwordHash, ...(roaming && { roaming }) } : {}
        return {
          ...before,
          ...credentials,
          grants: [...others, ...named.values()],
          roles: [...new Set([...before.roles, ...roles])].sort(),
        }
      }
      case 'ungrant': {
        if (others.length + named.size > before.grants.length) return 'not-granted'
        if (roles.some((role) => !before.roles.includes(role))) return 'role-not-granted'
        return {
          ...before,
          grants: others,
          roles: before.roles.filter((role) => !roles.includes(role)),
        }
      }
      case 'credentials':
        return {
          ...keyless,
          state: 'active',
          generation,
          tokenHash,
          passwordHash,
          ...((roaming || before.roaming) && { roaming }),
          ...(change.s3Secret && { s3Secret: change.s3Secret }),
        }
      case 'revoke':
        return { ...keyless, state: 'revoked', generation, tokenHash: null, passwordHash: null }
      case 'remove':
        return { ...blank(before.of, before.name, before.id), state: 'removed' }
    }
  }

  #set(account: Account): void {
    const accounts = this.#accounts[account.of]
    const key = encodeURIComponent(account.name)
    const before = accounts.get(key)
    this.#rights.clear()
    this.#heads.clear()
    this.#lastHead = null
    if (before !== undefined) {
      this.#hash.remove(hashItem(HASH_TAG, encoded(before), 0))
      this.#bytes -= encoded(before).length
      if (before.tokenHash !== null) this.#byToken.delete(before.tokenHash)
    }
    if (account.of === 'role' && account.state === 'removed') return void accounts.delete(key)
    accounts.set(key, account)
    this.#hash.add(hashItem(HASH_TAG, encoded(account), 0))
    this.#bytes += encoded(account).length
    if (account.of === 'user' && account.tokenHash !== null)
      this.#byToken.set(account.tokenHash, account)
  }

  /**
   * Yields the records of a snapshot, each u64 `serial` and an account as JSON. The first has no
   * account.
   */
  *records(): Generator<Uint8Array> {
    yield new ByteWriter().u64(this.serial).finish()
    for (const accounts of Object.values(this.#accounts)) {
      for (const account of accounts.values())
        yield new ByteWriter().u64(this.serial).raw(encoded(account)).finish()
    }
  }

  /** Reads the next record of a snapshot. Throws MalformedError. */
  read(reader: ByteReader): void {
    this.serial = reader.u64()
    if (reader.remaining === 0) return
    const account = decodeAsciiJson(reader.rest())
    if (!isAccount(account)) throw new MalformedError('a user or role is malformed')
    this.#set(account)
  }
}

function blank(of: Account['of'], name: string, id: number): Account {
  return {
    of,
    name,
    id,
    generation: id,
    state: 'active',
    tokenHash: null,
    passwordHash: null,
    grants: [],
    roles: [],
  }
}

/** `pick` fixes the order of the fields, on which the state hash depends. */
function encoded(account: Account): Uint8Array {
  return encodeAsciiJson(isAccount.pick(account))
}

/** Returns a grant's identity: its `kind`, `key` and `end`, without its access. */
function keysOf({ kind, key, end }: Grant): string {
  return `${kind}\u0100${key}\u0100${end}`
}

/**
 * Maps the head of an envelope to a number below CACHED_HEADS_MAX. Different heads may share one.
 */
function slotOf(envelope: Uint8Array): number {
  const end = Math.min(headBytesOf(envelope), envelope.length)
  let sum = 0
  for (let at = 0; at < end; at++) sum = (Math.imul(sum, 31) + (envelope[at] as number)) | 0
  return (sum >>> 0) % CACHED_HEADS_MAX
}
