/**
 * What small writes to a large D1 database cost the replicated state and a takeover, on one node.
 * `npx tsx bench/database-log.ts [writes]` after `npm run build`.
 */
import {
  call,
  databaseFiles,
  series,
  sqlApp,
  startNodes,
} from '../test/process/functions/databases/sql-app.ts'
import { signalAll } from '../test/process/functions/workerd/app-cluster.ts'
import { cleanUp } from '../test/support/process/harness.ts'
import { asAdmin } from '../test/support/process/s3-cluster.ts'

process.env.RAFT_P2P_DHT = 'off'
const WRITES = Number(process.argv[2] ?? 20_000)
/** A write stores about 2.3 kB, so that no snapshot becomes due. */
const MEGABYTES = Math.ceil(WRITES / 400)

async function measure(): Promise<object> {
  const [app] = await startNodes({})
  const sql = (text: string): Promise<unknown> => app.until(call('sql', text), undefined, 'big')
  const takeoverMs = async (): Promise<number> => {
    const startMs = performance.now()
    signalAll(app.instancePids, 'SIGKILL')
    await sql('SELECT count(*) FROM notes')
    return Math.round(performance.now() - startMs)
  }
  await app.raft('deploy', sqlApp('big'))
  await sql('CREATE TABLE notes (text)')
  await sql(`CREATE TABLE photos AS ${series(MEGABYTES)} SELECT randomblob(1000000) FROM n`)
  const takeoverBeforeMs = await takeoverMs()
  const startMs = performance.now()
  for (let done = 0; done < WRITES; done += 200)
    await app.ask(call('repeat', 'INSERT INTO notes VALUES (randomblob(100))', 200), 'big')
  return {
    writesPerSecond: Math.round((1000 * WRITES) / (performance.now() - startMs)),
    objects: (await databaseFiles(app, 'big')).length,
    stateBytes: (await asAdmin(app.node, (admin) => admin.status())).state?.bytes,
    takeoverBeforeMs,
    takeoverMs: await takeoverMs(),
  }
}

console.log(`${WRITES} writes to a database of ${MEGABYTES} MB`)
console.log(await measure().finally(cleanUp))
