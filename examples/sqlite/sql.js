// Runs one statement on the database of machine.js, and prints its rows:
//   node sql.js 'INSERT INTO notes (text) VALUES (?) RETURNING id' 'buy tea'
import { connect } from 'raft-p2p/client'

const db = await connect(process.env.RAFT_P2P_CONNECT ?? 'ws://127.0.0.1:7700')
for (;;) {
  const { rows, revision, changes } = await db.ask('try', process.argv.slice(2))
  if (changes !== '' && !(await db.call('commit', [revision, changes]))) continue
  for (const row of rows) console.log(JSON.stringify(row))
  break
}
await db.close()
