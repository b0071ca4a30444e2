/**
 * The type of a row in the table of admin operations, and the types that are derived from a row.
 */
import type { ClientRole } from '../secure/client-hello.ts'
import type { Loss } from '../status.ts'
import {
  type Field,
  type FieldTable,
  FLAG,
  list,
  object,
  optional,
  TEXT,
  TRUE,
  type TypeOf,
  type ValuesOf,
  WHOLE,
} from './fields.ts'

export interface Row {
  readonly summary: string
  /**
   * The command that offers the operation to users, such as `bucket remove`. Null marks an internal
   * operation, which gets no HTTP route, and which programs cannot name.
   */
  readonly command: string | null
  /** The weakest role that may run it. The grants of a named user apply too. */
  readonly role: ClientRole
  /**
   * A `read` changes nothing, so it is sent again after a lost connection. A `write` that may have
   * run never is. A `step` of a transfer is sent only once, because a second attempt would hide why
   * the transfer has failed, or would skip a piece.
   */
  readonly effect: 'read' | 'write' | 'step'
  /** Marks a `write` that changes only the node that is asked, and so needs no majority. */
  readonly isLocal?: true
  readonly args: FieldTable
  readonly result: Field<unknown>
  /**
   * If set, the operation is sent inside the admin operation `files` (FILES_OPERATION in
   * ../objects.ts), as a request with this `type`, and not under its own name.
   */
  readonly filesType?: string
  /** The HTTP route. By default the operation `a.b` is at `POST /v1/a/b`. */
  readonly route?: readonly [method: 'GET' | 'PUT', path: string]
  /** The timeout of a call. It is set if the operation can take much longer than a write. */
  readonly timeoutMs?: number
  /** If set, the native protocol refuses unknown arguments too, as HTTP always does. */
  readonly isStrict?: true
  /**
   * If set, the operation takes `dryRun`, which plans.ts answers in place of the handler. A handler
   * that can try a change by itself declares the argument `dryRun` instead.
   */
  readonly hasPlan?: true
}

export type Rows = Readonly<Record<string, Row>>

/**
 * The part of a node that runs a group of rows declares this type, so that the compiler reports a
 * missing handler.
 */
export type Handlers<Group extends Rows> = {
  readonly [Name in keyof Group]: (
    args: ValuesOf<Group[Name]['args']>,
  ) => Promise<TypeOf<Group[Name]['result']>>
}

/** The usual first fields of a row. */
export const ADMIN_READ = { role: 'admin', effect: 'read' } as const
export const ADMIN_WRITE = { role: 'admin', effect: 'write' } as const

export const DRY_RUN = optional(FLAG, 'change nothing, and say what would be lost')

export const LOSSES: Field<readonly Loss[]> = list(
  object<Loss>({ kind: TEXT, text: TEXT, points: optional(list(WHOLE)) }),
)

/** The result of the dry run of a row with `hasPlan`. */
export const PLAN = object({ dryRun: TRUE, losses: LOSSES })
export type Plan = TypeOf<typeof PLAN>
