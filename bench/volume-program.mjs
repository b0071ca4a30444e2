/** The program of bench/volumes.ts: `volume-program.mjs FOLDER PORT`. It needs node:sqlite. */
import { randomBytes, randomInt } from 'node:crypto'
import { appendFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { DatabaseSync } from 'node:sqlite'

const [folder, port] = process.argv.slice(2)
const db = new DatabaseSync(`${folder}/rows.db`)
db.exec('CREATE TABLE IF NOT EXISTS rows (id INTEGER PRIMARY KEY, body BLOB)')
const insert = db.prepare('INSERT INTO rows (body) VALUES (?)')
const update = db.prepare('UPDATE rows SET body = ? WHERE id = ?')
const last = db.prepare('SELECT max(id) FROM rows')

const calls = {
  write: () => insert.run(randomBytes(100).toString('hex')),
  read: () => last.get(),
  grow(megabytes) {
    db.exec('BEGIN')
    for (let row = 0; row < 1000 * megabytes; row++) insert.run(randomBytes(1000))
    db.exec('COMMIT')
  },
  rewrite(count) {
    const [rows] = Object.values(last.get())
    db.exec('BEGIN')
    for (let row = 0; row < count; row++) update.run(randomBytes(1000), 1 + randomInt(rows))
    db.exec('COMMIT')
  },
  large(megabytes) {
    for (let at = 0; at < megabytes; at++) appendFileSync(`${folder}/large`, randomBytes(1e6))
  },
  files(count) {
    mkdirSync(`${folder}/files`)
    for (let at = 0; at < count; at++) writeFileSync(`${folder}/files/${at}`, randomBytes(16_000))
  },
}

createServer((request, response) => {
  const [, name, count] = request.url.split('/')
  calls[name](Number(count))
  response.end('null')
}).listen(Number(port), '127.0.0.1')
