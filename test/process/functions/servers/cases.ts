/**
 * Makes one server for each runtime from the cases in cases/. A case is a line, which indented ones
 * continue:
 *
 *     owner.name, a note {options of its request, as JSON}: the body of an async arrow function
 *
 * It answers the request itself, or else its result or the code of its error is the answer.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Runtime } from '../../../../functions/workerd/server-program.ts'
import { ROOT } from '../../../support/process/harness.ts'
import type { ProjectFiles } from '../../../support/project-files.ts'

export interface Case {
  readonly title: string
  readonly owner: string
  readonly name: string
  readonly path: string
  readonly init: RequestInit
  readonly code: string
}

export function casesOf(runtime: Runtime): Case[] {
  const file = join(ROOT, `test/process/functions/servers/cases/${runtime.toLowerCase()}.txt`)
  const lines = readFileSync(file, 'utf8')
    .trim()
    .split(/\n(?! )/)
  return lines.map((line, at) => {
    const [, title = '', owner = '', name = '', json = '{}', code = ''] =
      /^((\w+)\.(\w+).*?)(?: (\{.*?\}))?: (.*)$/s.exec(line) ?? []
    const { path = `/${at}`, ...init } = JSON.parse(json)
    return { title, owner, name, path, init, code }
  })
}

export const MODULES = [...new Set(casesOf('Node').map(({ owner }) => owner))].filter(
  (owner) => owner !== 'globalThis',
)

/** Cases require the modules whose names are taken, and `domain`, which changes the process. */
export const IMPORTS = MODULES.filter((name) => !/^(console|module|process|domain)$/.test(name))
  .map((name) => `const ${name} = require('node:${name}')`)
  .join('\n')

const FETCH = `async (req, info) => {
  const result = await run(new URL(req.url).pathname, req, null, info)
  return result instanceof Response ? result : new Response(JSON.stringify(result))
}`
const SERVERS = {
  Node: `${IMPORTS}
const { text } = require('stream/consumers')
const soon = (emitter, name) => events.once(emitter, name, { signal: AbortSignal.timeout(3000) })
async function withServer(handler, use) {
  const own = http.createServer(handler).listen(0, '127.0.0.1')
  await events.once(own, 'listening')
  return use('http://127.0.0.1:' + own.address().port).finally(() => own.close())
}
const isFunction = ([owner, name]) => name[0] !== '_' && typeof process.getBuiltinModule(owner)[name] === 'function'
cases.functions = () => ${JSON.stringify(MODULES)}
  .flatMap((owner) => Object.keys(process.getBuiltinModule(owner)).map((name) => [owner, name])).filter(isFunction)
cases.absent = async (req) => JSON.parse(await text(req)).filter((one) => !isFunction(one))
const server = http.createServer(async (req, res) => {
  const result = await run(req.url, req, res)
  if (result !== undefined) res.end(JSON.stringify(result))
}).listen(process.env.PORT, '127.0.0.1')`,
  Deno: `const server = Deno.serve({ hostname: '127.0.0.1', port: +process.env.PORT }, ${FETCH})`,
  Bun: `const routes = { '/file': Bun.file('a.txt'), '/response': new Response(Bun.file('a.txt')), '/*': ${FETCH} }
const server = Bun.serve({ hostname: '127.0.0.1', routes })`,
}

/** The peer is a server of the test, which the cases may call. */
export function projectOfCases(
  runtime: Runtime,
  peerPort: number,
  closedPort: number,
): ProjectFiles {
  const functions = casesOf(runtime).map(({ code }) => `async (req, res, info) => ${code}`)
  const program = `const PEER_PORT = ${peerPort}, PEER = 'http://127.0.0.1:' + PEER_PORT, CLOSED = 'http://127.0.0.1:${closedPort}', kept = {}
const later = (start) => new Promise(start), pause = (ms) => later((done) => setTimeout(done, ms))
const cases = [${functions.join(',\n')}]
async function run(path, ...args) {
  try {
    return path === '/ready' ? 'ready' : await cases[path.slice(1)](...args)
  } catch (error) {
    return { thrown: error.code ?? error.name, because: error.message }
  }
}
${SERVERS[runtime]}`
  const files = { 'a.txt': '0123456789', 'b.json': '[1]', 'sub/c.txt': 'c', 'sub/in/d.txt': 'd' }
  return { 'main.js': program, ...files }
}
