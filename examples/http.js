// Without the library: any program that speaks HTTP can do this. The node's address is that of its
// WebSocket, with http.
import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'

const node = (process.env.RAFT_P2P_CONNECT ?? 'ws://127.0.0.1:7700').replace(/^ws/, 'http')
const url = new URL('/v1/kv/http/greeting', node)

// Every caller needs a token. `raft-p2p token` prints one.
let token = process.env.RAFT_P2P_TOKEN
if (!token) {
  const command = new URL('dist/node/raft-p2p.cjs', import.meta.resolve('raft-p2p/package.json'))
  token = String(execFileSync(fileURLToPath(command), ['token', '--connect', node])).trim()
}
const headers = { Authorization: `Bearer ${token}` }

const written = await fetch(url, { method: 'PUT', body: 'hello', headers })
const { revision } = await written.json()
console.log('read:', await (await fetch(url, { headers })).text())

// Only if no other program has written in between.
const change = {
  method: 'PUT',
  body: 'good morning',
  headers: { ...headers, 'If-Match': `"${revision}"` },
}
for (const what of ['first', 'second']) {
  const { status } = await fetch(url, change)
  console.log(`${what} change:`, status)
}

// Server-sent events: every change since that revision, and those to come.
const events = await fetch(new URL(`/v1/watch?prefix=http/&from=${revision}`, node), { headers })
let text = ''
for await (const part of events.body.pipeThrough(new TextDecoderStream())) {
  text += part
  if (text.includes('good morning')) break
}
console.log('changes:', text.match(/"value":"[^"]*"/g).join(' '))
