/** The program that the tests run on a volume: `program.ts FOLDER PORT`. It answers with JSON. */
import { execSync } from 'node:child_process'
import { createServer } from 'node:http'
import { callAt, treeOf } from './random-calls.ts'

const [root = '', port] = process.argv.slice(2)

const signals: string[] = []
for (const name of ['SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2'])
  process.on(name, () => signals.push(name))

// A test may keep connections open for as long as it needs.
const server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
  const { pathname, searchParams } = new URL(`${request.url}`, 'http://localhost')
  const number = (name: string) => Number(searchParams.get(name))
  const answers: Record<string, () => unknown> = {
    '/calls': () =>
      Array.from({ length: number('count') }, (_, at) =>
        callAt(root, number('seed'), number('from') + at),
      ),
    '/tree': () => treeOf(root, searchParams.has('exact')),
    '/sh': () => `${execSync(`(${searchParams.get('line')}) 2>&1 || true`, { cwd: root })}`,
    '/headers': () => request.headers,
    '/env': () => process.env,
    '/pid': () => process.pid,
    '/signals': () => signals,
    '/peer': () => request.socket.remoteAddress,
    '/fail-at-stop': () => process.on('SIGTERM', () => process.exit(3)).pid,
    '/exit': () => process.exit(number('code')),
  }
  response.end(JSON.stringify(answers[pathname]?.()))
}).listen(Number(port), '127.0.0.1')

server.on('upgrade', (_, socket) => {
  socket.write(
    'HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n',
  )
  socket.on('error', () => {}).pipe(socket)
})
