/** What the tests of alarms share. */

import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { bucketOf } from '../../../../functions/workerd/account.ts'
import { StoredAlarms } from '../../../../functions/workerd/cluster/stored-alarms.ts'
import { WorkFolder } from '../../../../functions/workerd/folder/work-folder.ts'
import { NodeLink } from '../../../../functions/workerd/node-link.ts'
import { alarmIndexIn } from '../../../../protocol/alarm-index.ts'
import { temporaryDirectory } from '../../../support/process/harness.ts'
import { asAdmin } from '../../../support/process/s3-cluster.ts'
import { type AppNode, STATEFUL_APP } from './app-cluster.ts'

/** Returns a copy of the stateful app in which the alarm of the object NAME leaves `rang-NAME`. */
export function withNotedAlarms(): string {
  const folder = temporaryDirectory()
  cpSync(STATEFUL_APP, folder, { recursive: true })
  const code = readFileSync(join(folder, 'index.js'), 'utf8')
  const note = "async alarm() { await this.env.NOTES.put('rang-' + this.ctx.id.name, '');"
  writeFileSync(join(folder, 'index.js'), code.replace('alarm() {', note))
  return folder
}

/** Returns the times in a function's index of alarms. */
export function indexedAlarmsOf({ node }: AppNode, name = 'stateful'): Promise<number[]> {
  return asAdmin(node, async (client) => {
    const link = new NodeLink(() => client)
    await link.ports()
    const alarms = new StoredAlarms({
      bucket: bucketOf(name),
      indexFolder: alarmIndexIn,
      admin: link.admin,
      openClient: () => link.clientOf(name),
      makeFolder: async () => new WorkFolder(temporaryDirectory()),
    })
    return [...(await alarms.indexed()).values()]
  })
}
