/** Deploys and databases. They have no peer that runs without a network. */
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { projectOf } from '../../test/process/functions/workerd/app-cluster.ts'
import { temporaryDirectory } from '../../test/support/process/harness.ts'
import type { Case, Servers, Size } from './servers.ts'

const ASSETS = { small: 2, large: 600 }
const ROWS = { small: 3, large: 40_000 }

export async function appCases({ raft }: Servers): Promise<Case[]> {
  const siteOf = (size: Size): string => {
    const folder = temporaryDirectory()
    for (let at = 0; at < ASSETS[size]; at++)
      writeFileSync(join(folder, `${at || 'index'}.html`), randomBytes(6000).toHex())
    return folder
  }
  const config = { d1_databases: [{ binding: 'DB', database_name: 'main' }] }
  const app = projectOf('notes', 'export default { fetch: () => new Response("") }', config)
  const sql = (text: string): Promise<string> => {
    const file = join(temporaryDirectory(), 'lines.sql')
    writeFileSync(file, text)
    return raft(`d1 execute main --file ${file}`)
  }
  const rows = (size: Size): string =>
    Array.from(
      { length: ROWS[size] },
      (_, at) => `insert into ${size} values (${at}, 'a note');`,
    ).join('\n')
  return [
    ['command: deploy a site', (size) => raft(`deploy site-${size} ${siteOf(size)}`)],
    ['command: deploy a Worker', () => raft(`deploy ${app}`)],
    ['command: functions', () => raft('functions list')],
    ['command: functions logs', () => raft('functions logs notes')],
    [
      'command: d1 execute, inserts',
      (size) => sql(`create table if not exists ${size} (id, note);\n${rows(size)}`),
    ],
    ['command: d1 execute, a query', (size) => sql(`select * from ${size} limit ${ROWS[size]}`)],
    ['command: d1 export', () => raft('d1 export main -')],
  ]
}
