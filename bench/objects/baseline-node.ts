/**
 * The least that a Node program must do to store three encrypted, checked and synced copies of an
 * upload: `baseline-node.ts FOLDER PORT LINK_PORT first|other`. It has no catalog, signatures or
 * recovery.
 *
 * The first node serves the last object, and the others connect to it. Each chunk
 * is one write to a TLS connection of its own, and arrives in a buffer that is used again.
 */
import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { open, rename } from 'node:fs/promises'
import { createServer, type IncomingMessage } from 'node:http'
import tls from 'node:tls'
import { crc32 } from 'node:zlib'
import { inChunks } from '../../base/in-chunks.ts'
import { CHUNK_BYTES } from '../../node/state/catalog/records.ts'

const [folder = '', port, linkPort, role] = process.argv.slice(2)
/** The number of the chunk, its size and its CRC. */
const HEAD_BYTES = 12
const AHEAD_MAX = 3
const TLS = { ciphers: 'TLS_AES_128_GCM_SHA256', minVersion: 'TLSv1.3' } as const
const KEY = Buffer.alloc(32, 'dummy')

/** The chunks of the last upload. No file is replaced, whose memory the next one could use. */
const last = { first: 0, end: 0 }

async function store(number: number, bytes: Buffer): Promise<void> {
  const file = await open(`${folder}/part-${number}`, 'w')
  await file.write(bytes)
  await file.datasync().finally(() => file.close())
  await rename(`${folder}/part-${number}`, `${folder}/${number}`)
  const parent = await open(folder)
  await parent.sync().finally(() => parent.close())
}

function takeCopies(): void {
  const free: Buffer<ArrayBuffer>[] = []
  let room = Buffer.allocUnsafe(HEAD_BYTES + CHUNK_BYTES)
  let length = 0
  const wanted = (): number => HEAD_BYTES + (length < HEAD_BYTES ? 0 : room.readUInt32LE(4))
  const link = tls.connect({
    ...TLS,
    port: Number(linkPort),
    host: '127.0.0.1',
    pskCallback: () => ({ psk: KEY, identity: 'node' }),
    checkServerIdentity: () => undefined,
    onread: {
      buffer: () => room.subarray(length, wanted()),
      callback(arrived: number): boolean {
        length += arrived
        if (length < wanted()) return true
        const full = room
        const bytes = full.subarray(HEAD_BYTES, length)
        if (crc32(bytes) !== full.readUInt32LE(8)) throw new Error('a chunk is damaged')
        void store(full.readUInt32LE(0), bytes).then(() => {
          link.write(Buffer.from(full.subarray(0, 4)))
          free.push(full)
        })
        room = free.pop() ?? Buffer.allocUnsafe(HEAD_BYTES + CHUNK_BYTES)
        length = 0
        return true
      },
    },
  } as tls.ConnectionOptions)
  link.once('secureConnect', () => console.log('ready'))
}

const links: { readonly socket: tls.TLSSocket; readonly waiting: Map<number, () => void> }[] = []

function addLink(socket: tls.TLSSocket): void {
  const waiting = new Map<number, () => void>()
  socket.setNoDelay().on('data', (receipts: Buffer) => {
    for (let at = 0; at < receipts.length; at += 4) waiting.get(receipts.readUInt32LE(at))?.()
  })
  links.push({ socket, waiting })
}

/** Returns the ETag, which S3 demands. */
async function upload(body: IncomingMessage): Promise<string> {
  const md5 = createHash('md5')
  const running: Promise<unknown>[] = []
  last.first = last.end
  for await (const bytes of inChunks(body, CHUNK_BYTES)) {
    const number = last.end++
    md5.update(bytes)
    const head = Buffer.from(Uint32Array.of(number, bytes.length, crc32(bytes)).buffer)
    const copies = links.map(({ socket, waiting }) => {
      socket.write(head)
      socket.write(bytes)
      return new Promise<void>((resolve) => waiting.set(number, resolve))
    })
    running.push(Promise.all([store(number, bytes), ...copies]))
    if (running.length > AHEAD_MAX) await running.shift()
  }
  await Promise.all(running)
  return md5.digest('hex')
}

createServer(async (request, response) => {
  if (request.method === 'PUT') return void response.setHeader('etag', await upload(request)).end()
  for (let number = last.first; number < last.end; number++)
    for await (const bytes of createReadStream(`${folder}/${number}`, {
      highWaterMark: CHUNK_BYTES,
    }))
      await new Promise((resolve) => response.write(bytes, resolve))
  response.end()
}).listen(Number(port), '127.0.0.1')

if (role === 'other') takeCopies()
else
  tls
    .createServer({ ...TLS, pskCallback: () => KEY }, addLink)
    .listen(Number(linkPort), '127.0.0.1', () => console.log('ready'))
