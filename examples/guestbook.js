/**
 * A server that knows nothing of raft-p2p, and keeps its lines in a file. With a node running:
 *
 *   npx raft-p2p run guestbook --volume ./book --port 8080:3000 -- node examples/guestbook.js ./book
 *   curl localhost:8080 -d hello
 */
import { appendFileSync, readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'

const file = join(process.argv[2] ?? '.', 'lines.txt')

createServer(async (request, response) => {
  const line = await text(request).catch(() => '')
  appendFileSync(file, line && `${line}\n`)
  response.end(readFileSync(file))
}).listen(3000, '127.0.0.1')
