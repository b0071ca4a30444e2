/**
 * Finds the node that runs the stateful app's D1 database. A Worker cannot ask for that, so this
 * reads the objects' owners from the bucket.
 */

import { randomUUID } from 'node:crypto'
import { getFile, listFiles } from '../../../../functions/workerd/files.ts'
import { SYSTEM_PREFIX } from '../../../../protocol/alarm-index.ts'
import { eventually } from '../../../support/process/harness.ts'
import { asAdmin } from '../../../support/process/s3-cluster.ts'
import type { AppNode } from './app-cluster.ts'

const bucket = 'fn-stateful'

/** The database must hold at least a megabyte, which tells it from the queues and Workflows. */
export function databaseOwnerOf(apps: readonly AppNode[]): Promise<AppNode> {
  return asAdmin((apps[0] as AppNode).node, (admin) => {
    /** A key is v1/do/NAMESPACE/OBJECT/... */
    const files = async () =>
      (await listFiles(admin, { bucket, key: 'v1/do/' })).filter(
        ({ key }) => !key.startsWith(SYSTEM_PREFIX),
      )
    const folderOf = ({ key }: { key: string }, depth = 4) => key.split('/', depth).join('/')
    const instanceOf = async (folder: string) =>
      JSON.parse(`${await getFile(admin, { bucket, key: `${folder}/leader.json` })}`).node
    return eventually('the owner of the database', async () => {
      for (const app of apps) {
        // A new object starts on the instance that is asked first.
        const name = randomUUID()
        const before = (await files()).map((file) => folderOf(file))
        await app.until(`object-write/${name}?probe`)
        if ((await app.until(`object-owner/${name}`)) !== (await app.until('instance'))) continue
        const all = await files()
        const probe = all.find((file) => !before.includes(folderOf(file)))
        if (probe === undefined) continue
        const database = all.find(
          (file) => file.size > 900_000 && folderOf(file, 3) !== folderOf(probe, 3),
        )
        if (database === undefined) continue
        if ((await instanceOf(folderOf(database))) === (await instanceOf(folderOf(probe))))
          return app
      }
    })
  })
}
