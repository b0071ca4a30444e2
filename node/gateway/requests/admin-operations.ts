/**
 * Runs an admin operation for a front end, which has already checked the role and the arguments
 * against the operation's row in ADMIN_TABLE. It hands each request to the part of the node that
 * owns it, or answers a dry run with its plan.
 */
import { readSettings } from '../../../options/settings.ts'
import { withDefaults } from '../../../protocol/admin/arguments.ts'
import { type AskedNode, runWithPlan } from '../../../protocol/admin/plans.ts'
import type { Row } from '../../../protocol/admin/row.ts'
import { ADMIN_TABLE, type OperationName } from '../../../protocol/admin/table.ts'
import { decodeMessage, encodeMessage } from '../../../protocol/objects.ts'
import type { Service } from '../../service.ts'
import { refuse } from './refusal.ts'
import { isUserOperation, type UserOperation } from './users/user-operations.ts'

export const NO_FILES =
  'files need the key-value store, but this cluster runs another state machine'

interface FileSession {
  request(message: Uint8Array): Promise<Uint8Array>
  close(): void
}

/**
 * The parts of the node that run admin operations, as one caller gets them. Each checks that
 * caller's rights.
 */
export interface AdminCaller {
  readonly service: Service
  readonly manageUsers: ((name: UserOperation, args: object) => Promise<object>) | undefined
  readonly openFiles: () => FileSession | undefined
  /** Rejects if a rotation has ended the admin role since the caller was admitted (rule 75). */
  readonly confirm: () => Promise<void>
  /** Throws if this node has applied such a rotation. It needs no majority. */
  readonly check: () => void
}

export interface RunningOperation {
  readonly result: Promise<unknown>
  /**
   * Call it when the caller has given up, so that a change that has not begun is not made later.
   */
  cancel(): void
}

export function startOperation(
  { service, manageUsers, openFiles, confirm, check }: AdminCaller,
  name: OperationName,
  given: Record<string, unknown>,
): RunningOperation {
  let files: FileSession | undefined
  let isOver = false
  const send = async (one: OperationName, args: object): Promise<unknown> => {
    const row = ADMIN_TABLE[one]
    if (row.role !== 'admin') return run(one, args)
    if (reachesLeader(row)) await confirm()
    else check()
    const result = await run(one, args)
    // A rotation may have come meanwhile, and the result may then hold a new secret.
    if (row.effect === 'read') check()
    return result
  }
  const run = async (one: OperationName, args: object): Promise<unknown> => {
    const row = ADMIN_TABLE[one]
    if (isOver) throw refuse('timeout', 'the caller has stopped waiting')
    if (manageUsers && isUserOperation(one)) return manageUsers(one, args)
    if (row.filesType === undefined) return service.admin(one, args)
    files ??= openFiles()
    if (files === undefined) throw refuse('bad-request', NO_FILES)
    const request = encodeMessage({ ...withDefaults(row, args), type: row.filesType })
    return decodeMessage(await files.request(request)).head
  }
  const node: AskedNode = {
    send: send as AskedNode['send'],
    status: async () => service.status(),
    normalise: (settings) => readSettings(settings, {}),
  }
  const cancel = (): void => {
    isOver = true
    files?.close()
  }
  return { result: runWithPlan(node, name, given).finally(cancel), cancel }
}

/** The other operations use only what this node has, and must work without a majority. */
function reachesLeader({ effect, filesType, isLocal }: Row): boolean {
  return filesType !== undefined || (effect !== 'read' && !isLocal)
}
