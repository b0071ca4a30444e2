/** The commands that talk to the store of this machine, over HTTP. */
import { once } from 'node:events'
import { fstatSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { request } from 'node:http'
import { basename } from 'node:path'
import { Readable } from 'node:stream'
import { json, text } from 'node:stream/consumers'
import { toFile, toStdout } from './output.js'
import { printable } from './printable.js'
import { withProgress } from './progress.js'

/** @param {number} port */
export function commandsFor(port) {
  /** Not with `fetch`, which gives up on an answer after five minutes. */
  async function call(method, path, body = null) {
    const headers = body === null ? {} : { 'transfer-encoding': 'chunked' }
    const sent = request({ host: '127.0.0.1', port, method, path, headers })
    // After the head of the answer, errors reach its reader.
    sent.on('error', () => {})
    if (body === null) sent.end()
    else body.on('error', (error) => sent.destroy(error)).pipe(sent)
    try {
      const [response] = await once(sent, 'response')
      if (response.statusCode < 300) return response
      throw new Error((await text(response)).trim() || `the store answers ${response.statusCode}`)
    } finally {
      body?.destroy()
    }
  }

  return {
    async put(file, name = basename(file)) {
      const handle = file === '-' ? null : await open(file)
      const stats = handle === null ? fstatSync(0) : await handle.stat()
      if (stats.isDirectory()) throw new Error(`"${file}" is a directory: put takes one file`)
      const path = pathOf(name)
      const source = handle?.createReadStream() ?? process.stdin
      const send = async (pieces) =>
        text(await call('PUT', path, Readable.from(pieces, { objectMode: false })))
      // The bar would garble what is typed.
      if (source.isTTY) return send(source)
      await withProgress(source, stats.isFile() ? stats.size : null, send)
    },
    async get(name, file = '-') {
      const response = await call('GET', pathOf(name))
      const bytes = Number(response.headers['content-length'])
      const isStdout = ['', '-', '/dev/stdout'].includes(file)
      const body = exactly(bytes, response)
      if (isStdout && process.stdout.isTTY) return toStdout(body)
      await withProgress(body, bytes, isStdout ? toStdout : (pieces) => toFile(pieces, file))
    },
    async rm(name) {
      await text(await call('DELETE', pathOf(name)))
    },
    async ls() {
      const files = await json(await call('GET', '/'))
      const lineOf = ({ name, bytes, on }) =>
        [name, `${bytes}`, on.join(' ')].map(printable).join('\t')
      await toStdout([files.map((file) => `${lineOf(file)}\n`).join('')])
      for (const { name } of files.filter(({ copies }) => copies === 0)) {
        console.error(printable(`files: "${name}" is incomplete on the machines that answer`))
      }
    },
    async store() {
      const { chunks, bytes } = await json(await call('GET', '/?here'))
      await toStdout([`${chunks} chunks, ${bytes} bytes\n`])
    },
  }
}

function pathOf(name) {
  if (['', '.', '..'].includes(name)) throw new Error(`"${name}" is no name of a file`)
  return `/${encodeURIComponent(name)}`
}

/** Throws unless the response has all its bytes. */
async function* exactly(bytes, response) {
  let received = 0
  try {
    for await (const piece of response) {
      received += piece.length
      yield piece
    }
  } catch {
    // The count tells it better than "aborted".
  }
  if (received !== bytes)
    throw new Error(`the download broke off after ${received} of ${bytes} bytes`)
}
