/** What is declared of an admin operation, and the types that follow from that. */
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
   * The command that offers it to users, such as `bucket remove`. Null marks an internal operation,
   * which gets no HTTP route, and which programs cannot name.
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
  readonly args: FieldTable
  readonly result: Field<unknown>
  /** The node refuses it below this feature level. */
  readonly level?: number
  /** It travels as a request of FILES_OPERATION with this `type`, and not under its own name. */
  readonly filesType?: string
  /** By default `a.b` is at `POST /v1/a/b`. */
  readonly route?: readonly [method: 'GET' | 'PUT', path: string]
  /** It is set if the operation can take much longer than a write. */
  readonly timeoutMs?: number
  /** The native protocol refuses unknown arguments too, as HTTP always does. */
  readonly isStrict?: true
  /**
   * It takes `dryRun`, which plans.ts answers in place of the handler. A handler that can try a
   * change by itself declares the argument `dryRun` instead.
   */
  readonly hasPlan?: true
}

export type Rows = Readonly<Record<string, Row>>

/** The part of a node that runs a group of rows declares this type, so it cannot forget one. */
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
