/**
 * Computes the SHA-256 of an open file on a thread of its own, because the runtime's pool hashes
 * only whole buffers. Without SHA instructions the hash is a third of the time to load a snapshot.
 */
import { createHash } from 'node:crypto'
import { read } from 'node:fs'
import { promisify } from 'node:util'
import { Worker } from 'node:worker_threads'
import { availableMemory } from '../machine-memory.ts'

const SLICE_BYTES = 128 * 1024
/**
 * The free memory that is needed for using the thread, which raises the peak of a restart by about
 * 40 MB.
 */
const FREE_BYTES_MIN = 1024 ** 3
/** The thread's source is a string, so that a bundle needs no separate file for it. */
const PROGRAM = `
const { parentPort, workerData: fd } = require('node:worker_threads')
const { readSync } = require('node:fs')
const [hash, bytes] = [require('node:crypto').createHash('sha256'), Buffer.alloc(${SLICE_BYTES})]
for (let at = 0, count; (count = readSync(fd, bytes, 0, bytes.length, at)) > 0; at += count)
  hash.update(bytes.subarray(0, count))
parentPort.postMessage(hash.digest('hex'))
`

/**
 * Whether a thread may hash the file. That needs enough memory, and Node: only Node promises that
 * its threads share their descriptors.
 */
export function mayHashOnThread(): boolean {
  return !('Bun' in globalThis || 'Deno' in globalThis) && availableMemory() >= FREE_BYTES_MIN
}

/** The descriptor must stay open until the promise settles, also after an abort. */
export function sha256Of(fd: number, signal: AbortSignal): Promise<string> {
  // A limit on tasks or descriptors, or the runtime's permissions, may refuse the thread.
  return onThread(fd, signal).catch(() => onEventLoop(fd, signal))
}

function onThread(fd: number, signal: AbortSignal): Promise<string> {
  return new Promise((resolve, reject) => {
    // The thread gets no flags and no environment, so that it preloads none of the operator's
    // modules.
    const thread = new Worker(PROGRAM, { eval: true, workerData: fd, execArgv: [], env: {} })
    signal.addEventListener('abort', () => void thread.terminate())
    thread.on('message', resolve).on('error', reject).on('exit', reject)
  })
}

async function onEventLoop(fd: number, signal: AbortSignal): Promise<string> {
  const hash = createHash('sha256')
  const bytes = Buffer.alloc(SLICE_BYTES)
  for (let at = 0; ;) {
    signal.throwIfAborted()
    const { bytesRead } = await promisify(read)(fd, bytes, 0, bytes.length, at)
    if (bytesRead === 0) return hash.digest('hex')
    hash.update(bytes.subarray(0, bytesRead))
    at += bytesRead
  }
}
