// Stores this program as a file, and reads it back. First run: raft-p2p bucket create photos
import { createReadStream } from 'node:fs'
import { connect } from 'raft-p2p/client'

const db = await connect(process.env.RAFT_P2P_CONNECT ?? 'ws://127.0.0.1:7700')

const { etag } = await db.files.put('photos', 'code/upload.js', createReadStream(process.argv[1]))
for await (const { key } of db.files.list('photos', { prefix: 'code/' })) console.log(key)

const part = await db.files.get('photos', 'code/upload.js', { start: 3, end: 9 })
console.log(await part.text()) // Stores

await db.files.delete('photos', 'code/upload.js', { ifMatch: etag })
console.log(await db.files.stat('photos', 'code/upload.js')) // null
db.close()
