// A replicated SQLite database. On each machine:
//   raft-p2p join <topic> --machine-exec 'node machine.js'
// The log holds changed rows, not SQL. So random() and datetime() give all members the same value.
import { createInterface } from 'node:readline'
import { DatabaseSync } from 'node:sqlite'

// A changeset holds only tables with a primary key, and no change of the schema.
const SCHEMA = 'CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT NOT NULL)'
// The result codes of SQLite that a changeset causes on every member: CORRUPT and CONSTRAINT.
const BAD_CHANGESET = [11, 19]

let db, allChanges, revision
restore({ revision: 0, changes: '' })

function restore(snapshot) {
  db?.close()
  db = new DatabaseSync(':memory:')
  db.exec(SCHEMA)
  allChanges = db.createSession()
  if (!applyChanges(snapshot.changes)) throw new Error('the snapshot does not fit the schema')
  revision = snapshot.revision
  return { value: null }
}

function changesOf(session) {
  return Buffer.from(session.changeset()).toString('base64')
}

function applyChanges(changes) {
  return changes === '' || db.applyChangeset(Buffer.from(changes, 'base64'))
}

/** Runs one statement and takes it back. Answers with its rows, and what it would change. */
function trySql(sql, ...values) {
  // Others, such as COMMIT or ATTACH, would outlast the rollback.
  if (typeof sql !== 'string' || !/^\s*(select|insert|update|delete|with)\b/i.test(sql)) {
    return { error: 'only SELECT, INSERT, UPDATE and DELETE are allowed' }
  }
  const session = db.createSession()
  db.exec('BEGIN')
  try {
    const rows = db.prepare(sql).all(...values)
    return { value: { rows, revision, changes: changesOf(session) } }
  } catch (error) {
    return { error: error.message }
  } finally {
    session.close()
    if (db.isTransaction) db.exec('ROLLBACK')
  }
}

/** Answers false when another commit came first: the statement may have read rows that changed. */
function commit(triedAt, changes) {
  if (triedAt !== revision) return { value: false }
  try {
    if (typeof changes === 'string' && applyChanges(changes)) {
      revision++
      return { value: true }
    }
  } catch (error) {
    if (!BAD_CHANGESET.includes(error.errcode & 0xff)) throw error
  }
  return { error: 'the changeset does not fit', undo: true }
}

function answer({ type, name, args, value }) {
  if (type === 'snapshot') return { value: { revision, changes: changesOf(allChanges) } }
  if (type === 'restore') return restore(value)
  if (type === 'query' && name === 'try') return trySql(...args)
  if (type === 'apply' && name === 'commit') return commit(args[0], args[1])
  return { error: `there is no function "${name}"` }
}

console.log(JSON.stringify({ name: 'notes', version: 1 }))
for await (const line of createInterface({ input: process.stdin })) {
  console.log(JSON.stringify(answer(JSON.parse(line))))
}
