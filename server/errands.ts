/**
 * Runs the errands of protocol/admin/errands.ts with the code of the commands, as a client of this
 * node. Most nodes never get one, so that code is loaded lazily.
 */

import { failureOf } from '../base/command-error.ts'
import { Semaphore } from '../base/semaphore.ts'
import type { Client } from '../client/client.ts'
import { isTransient } from '../client/retry.ts'
import type { Access } from '../functions/serving/access.ts'
import type { ERRAND_OPERATIONS } from '../protocol/admin/errands.ts'
import type { Handlers } from '../protocol/admin/row.ts'
import { ERROR_CODES, errorBody } from '../protocol/protocol.ts'

export function errandOperations(
  openClient: () => Promise<Client>,
): Handlers<typeof ERRAND_OPERATIONS> {
  // Each comparison reads a whole restore point, and the page asks for one at each change of input.
  const undos = new Semaphore(1)
  const asClient = async <T>(work: (client: Client) => Promise<T>): Promise<T> => {
    const client = await openClient()
    return work(client)
      .catch((error) => Promise.reject(refusalOf(error)))
      .finally(() => client.close())
  }
  const onApp = <T>(name: string, work: (access: Access) => Promise<T>): Promise<T> =>
    asClient(async (client) => {
      const { checkName } = await import('../functions/build/names.ts')
      const { accessOf } = await import('../functions/serving/access.ts')
      checkName(name)
      return work(await accessOf(client))
    })
  return {
    async 'undo.files'({ path, at, missingOnly, dryRun, ifPlan }) {
      const { undoFiles } = await import('../backup/undo/calls.ts')
      const undo = (client: Client) =>
        undoFiles(client, path, { at, missingOnly, dryRun, ifPlan, signal: client.closed })
      return undos.run(() => asClient(undo))
    },
    async 'functions.logs'({ name }) {
      const { storedLogs } = await import('../functions/host/logs.ts')
      return onApp(name, (access) => storedLogs(access, { name }))
    },
    'functions.rollback': ({ name, dryRun, ifVersion }) =>
      onApp(name, (access) =>
        dryRun ? planRollback(access, name) : rollBack(access, name, ifVersion),
      ),
  }
}

async function planRollback(access: Access, name: string) {
  const { rolledBack } = await import('../functions/deploy/changes.ts')
  const { presentOf } = await import('../functions/store/versions.ts')
  const present = await presentOf(access, name)
  const { codeOf } = await rolledBack(access, present)
  return { version: present.version, codeOf, warnings: [] }
}

async function rollBack(access: Access, name: string, ifVersion: number | undefined) {
  const { rollBackApp } = await import('../functions/deploy/changes.ts')
  const { rollout } = await import('../functions/deploy/rollout.ts')
  const record = await rollBackApp(access, name, { ifVersion })
  // The version is stored by now. An error would invite a repetition, which goes further back.
  const warnings = await rollout(access, record).then(
    (hosts) =>
      hosts.flatMap(({ node, reason }) => (reason ? `It does not run on ${node}: ${reason}` : [])),
    (error) => [`Its hosts could not be checked: ${failureOf(error).message}`],
  )
  return { version: record.version, codeOf: record.codeOf, warnings }
}

/** A command has more codes than the protocol, and a hint beside its message. */
function refusalOf(error: unknown): Error {
  const { code, message, hint, maybeApplied } = failureOf(error)
  // The page has a list of points where these hints name `--at`.
  const text = hint === null || code === 'not-found' ? message : `${message}. ${hint}`
  // The work has been retried already. With a transient code the page's client would send it again
  // until its timeout, and the user would see no reason for an hour.
  const known = ERROR_CODES.find((one) => one === code && !isTransient(error)) ?? 'bad-request'
  return Object.assign(new Error(text), errorBody(known, text, maybeApplied))
}
