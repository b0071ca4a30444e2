/** Compares a deployed server with the same program on its own runtime. */
import { on, once } from 'node:events'
import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import { freePort } from '../../../support/free-port.ts'
import {
  eventually,
  http,
  ROOT,
  Running,
  temporaryDirectory,
} from '../../../support/process/harness.ts'
import { type ProjectFiles, writeFiles } from '../../../support/project-files.ts'
import type { AppNode } from '../workerd/app-cluster.ts'

export const RUNTIMES = {
  node: [process.execPath],
  deno: [join(ROOT, 'node_modules/.bin/deno'), 'run', '-A'],
  bun: [join(ROOT, 'node_modules/.bin/bun'), '--no-install'],
}
export const QUIET = { DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1' }

export type Ask = string | readonly [string, RequestInit]

export function folderWith(files: ProjectFiles): string {
  const folder = writeFiles(temporaryDirectory(), files)
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'))
  return folder
}

export async function deployed(app: AppNode, name: string, path: string) {
  const port = await freePort()
  const { code, stdout, stderr } = await app.attempt(['deploy', name, path, '--port', `${port}`])
  assert.is(code, 0, stderr)
  return { url: `http://127.0.0.1:${port}`, stdout, stderr }
}

/** Returns the URL of the program, which must listen on PORT. */
export async function control(cwd: string, command: readonly string[]): Promise<string> {
  const PORT = `${await freePort()}`
  const running = new Running({ command, cwd, env: { ...QUIET, PORT, NODE_ENV: 'production' } })
  const url = `http://127.0.0.1:${PORT}`
  await eventually(
    () => running.stderr,
    async () => (await http(url, '/ready')).status > 0,
  )
  return url
}

export async function answers(url: string, asks: readonly Ask[], names: readonly string[] = []) {
  const all: string[] = []
  for (const ask of asks) {
    const [path, init] = typeof ask === 'string' ? [ask, {}] : ask
    const { status, text, headers } = await http(url, path, { redirect: 'manual', ...init })
    const shown = ['location', 'set-cookie', 'x-own', ...names].flatMap(
      (one) => headers.get(one) ?? [],
    )
    all.push(`${init.method ?? 'GET'} ${path}: ${status} ${shown} ${text}`)
  }
  return all
}

/** Returns what two callers of a chat hear, which greets each, and tells the others all else. */
export async function chat(first: string, second = first): Promise<string[]> {
  const heard: string[] = []
  const enter = async (url: string) => {
    const socket = new WebSocket(`${url}/chat`, 'chat')
    const messages = on(socket, 'message', { signal: AbortSignal.timeout(30_000) })
    const hear = async (): Promise<void> => {
      const [bytes, isBinary] = (await messages.next()).value ?? []
      heard.push(`${isBinary} ${bytes.length} ${bytes.subarray(-30)}`)
    }
    await hear()
    return { socket, hear }
  }
  const a = await enter(first)
  const b = await enter(second)
  for (const message of ['grüß', 'x'.repeat(300), Buffer.alloc(70_000, 'y')]) {
    a.socket.send(message)
    await b.hear()
  }
  b.socket.close(4001, 'done')
  await a.hear()
  a.socket.send('quit')
  return [...heard, `${await once(a.socket, 'close')}`]
}
