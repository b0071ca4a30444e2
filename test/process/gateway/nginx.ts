/**
 * A real nginx with a configuration of its own, that listens on unix sockets: it takes no port and
 * needs no rights. It is never a service of the system.
 */
import { spawnSync } from 'node:child_process'
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { type IncomingHttpHeaders, request } from 'node:http'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import {
  DEADLINE_MS,
  eventually,
  ROOT,
  Running,
  temporaryDirectory,
} from '../../support/process/harness.ts'

/** Debian keeps it where only root looks. */
const PATH = `${process.env.PATH}:/usr/sbin:/usr/local/sbin`

/** Print `SKIP nginx is not installed here` and skip when this is false. */
export function nginxInstalled(): boolean {
  return nginxVersion() !== null
}

/** Such as `1.22.1`. */
export function nginxVersion(): string | null {
  const { stderr } = spawnSync('nginx', ['-v'], { env: { PATH }, encoding: 'utf8' })
  return /nginx\/([\d.]+)/.exec(stderr ?? '')?.[1] ?? null
}

export interface Nginx {
  /** The unix socket of a server of the configuration. */
  socketOf(server: string): string
  stop(): Promise<void>
}

/**
 * `servers`: by name, its locations, or the directives of its one location. `main`: directives of
 * the top, such as `user`.
 */
export async function startNginx(options: {
  readonly servers: Readonly<Record<string, string>>
  /** Directives of the `http` block, such as an `upstream`. */
  readonly http?: string
  readonly main?: string
}): Promise<Nginx> {
  const place = temporaryDirectory()
  // The workers are another user and open their sockets here.
  chmodSync(place, 0o755)
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => {
    mkdirSync(join(place, name))
    return `${name}_temp_path ${join(place, name)};`
  })
  const socketOf = (server: string): string => join(place, `${server}.sock`)
  const servers = Object.entries(options.servers).map(([name, text]) => {
    const locations = /^location /m.test(text) ? text : `location / { ${text} }`
    return `server { listen unix:${socketOf(name)}; ${locations} }`
  })
  const configuration = join(place, 'nginx.conf')
  writeFileSync(
    configuration,
    [
      `daemon off; pid ${join(place, 'nginx.pid')}; error_log stderr;`,
      options.main ?? '',
      'events {}',
      `http { access_log off; ${temporary.join(' ')} ${options.http ?? ''}`,
      ...servers,
      '}',
    ].join('\n'),
  )
  const command = ['nginx', '-e', 'stderr', '-p', place, '-c', configuration]
  const running = new Running({ command, env: { PATH } })
  const [first = ''] = Object.keys(options.servers)
  await eventually(
    () => `nginx answers\n${running.tail()}`,
    async () => {
      if (running.exit !== null) throw new Error(`nginx ended\n${running.tail()}`)
      return (await through(socketOf(first), '/healthz').catch(() => null)) !== null
    },
  )
  return {
    socketOf,
    stop: async () => {
      await running.stop()
    },
  }
}

/** Returns the example under this heading of the docs, in front of the node at `to`. */
export function exampleOf(heading: string, to: string): string {
  const page = readFileSync(join(ROOT, 'docs/operating/reverse-proxy.md'), 'utf8')
  const example = page.split(`\n## ${heading}\n`)[1]?.split(/^```.*\n/m)[1]
  assert.ok(example, `reverse-proxy.md must have an example under "${heading}", but has none`)
  return example.replace(/127\.0\.0\.1:\d+/, to)
}

export interface Call {
  readonly method?: string
  readonly body?: string
  readonly headers?: Readonly<Record<string, string>>
}

/** The status of one request through a proxy. */
export function through(socketPath: string, path: string, call: Call = {}): Promise<number> {
  return new Promise((resolve, reject) => {
    const { method = 'GET', headers = {}, body } = call
    const options = { socketPath, path, method, headers, agent: false, timeout: DEADLINE_MS }
    const sent = request(options, (response) => {
      response.resume()
      response.on('end', () => resolve(response.statusCode ?? 0))
      response.on('error', reject)
    })
    sent.on('timeout', () => sent.destroy(new Error(`no answer to ${path}`)))
    sent.on('error', reject)
    sent.end(body)
  })
}

/** 101, or the status with which the WebSocket was refused. */
export function upgradeThrough(socketPath: string, token: string | null): Promise<number> {
  const protocols = ['raft-p2p.v1', ...(token === null ? [] : [`token.${token}`])]
  return new Promise((resolve, reject) => {
    const socket = new WebSocket(`ws+unix:${socketPath}:/v1/client`, protocols, {
      handshakeTimeout: DEADLINE_MS,
    })
    const done = (status: number): void => {
      resolve(status)
      socket.terminate()
    }
    socket.on('open', () => done(101))
    socket.on('unexpected-response', (_request, response) => done(response.statusCode ?? 0))
    socket.on('error', reject)
  })
}

/** The answer to an EventSource, as soon as it holds `wanted` or has ended. */
export function eventsThrough(
  socketPath: string,
  path: string,
  wanted: string,
): Promise<{ status: number | undefined; headers: IncomingHttpHeaders; text: string }> {
  const headers = { accept: 'text/event-stream', origin: 'https://app.example' }
  return new Promise((resolve, reject) => {
    const options = { socketPath, path, headers, agent: false, timeout: DEADLINE_MS }
    const sent = request(options, async (response) => {
      let text = ''
      for await (const part of response) {
        text += part
        if (text.includes(wanted)) break
      }
      resolve({ status: response.statusCode, headers: response.headers, text })
    })
    sent.on('timeout', () => sent.destroy(new Error(`no events of ${path}`)))
    sent.on('error', reject)
    sent.end()
  })
}
