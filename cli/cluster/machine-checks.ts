/**
 * The checks of `doctor` that try something on this machine. No packet leaves the machine, and no
 * file of a node is touched.
 */

import { randomBytes } from 'node:crypto'
import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { open, unlink } from 'node:fs/promises'
import { join } from 'node:path'
import { loadNativeCode } from '../../base/native-code.ts'
import { plainFields, type Text } from '../../base/pure/advice.ts'
import {
  durationText,
  FREE_BYTES_MIN,
  FSYNC_MS_SLOW,
  type Step,
  shellWord,
  sizeText,
  step,
} from '../../diagnosis/diagnosis.ts'
import { freeBytesAt } from '../../directory/node-disk.ts'
import { LOOPBACK, lastingIPv6, ownIPv4, reachableHosts } from '../../discovery/addresses.ts'
import { GROUPS, interfaceOf, PORT } from '../../discovery/lan-socket.ts'

export interface Check {
  readonly name: string
  /**
   * `warning` is a problem that a cluster can run with. `skipped` means that the check cannot be
   * made now.
   */
  readonly result: 'ok' | 'warning' | 'failed' | 'skipped'
  readonly detail: string
  readonly steps: readonly Step[]
}

export function check(
  name: string,
  result: Check['result'],
  detail: Text,
  ...steps: readonly Step[]
): Check {
  return plainFields({ name, result, detail, steps })
}

/** The oldest Node that `engines` in package.json allows. A test compares the two. */
const NODE_MAJOR_MIN = 26
const ECHO_MS_MAX = 2000
const FSYNCS = { count: 200, msMax: 3000, bytes: 4096 }
const NAME_A_PEER = step(
  'Nodes may not find each other by themselves. Name one of them in the start or join line, with its own port, and with wss:// if it uses TLS',
  '--peer ws://<host>:7700',
)

/** `runtime` is a result of `runtimeName`, such as `node 24.1.0`. */
export function checkRuntime(runtime: string, platform: string): Check {
  const detail = `${runtime} on ${platform}`
  if (platform !== 'linux' && platform !== 'darwin') {
    return check('runtime', 'failed', detail, step('Use Linux, macOS, or WSL on Windows'))
  }
  const [name, major] = runtime.split(/[ .]/)
  if (name !== 'node' || Number(major) >= NODE_MAJOR_MIN) return check('runtime', 'ok', detail)
  const advice = step(`Install Node ${NODE_MAJOR_MIN} or later`)
  return check('runtime', 'warning', `${detail} is not supported`, advice)
}

/** Returns a failed check if the native addons do not load, and no check otherwise. */
export async function checkNativeCode(): Promise<Check[]> {
  try {
    await loadNativeCode()
    return []
  } catch (error) {
    return [check('native', 'failed', (error as Error).message)]
  }
}

export async function checkUdp(): Promise<Check> {
  const failure = await echo(LOOPBACK, 0, () => {})
  if (failure === null) return check('udp', 'ok', 'a packet to this machine arrives')
  return check('udp', 'warning', failure, NAME_A_PEER)
}

export async function checkMulticast(runtime: string): Promise<Check> {
  // Bun and Deno refuse a multicast TTL of 0.
  if (!runtime.startsWith('node ')) return check('multicast', 'skipped', 'this check needs Node')
  const isSix = reachableHosts('::')[0]?.includes(':')
  const group = GROUPS[isSix ? 6 : 4]
  const addresses = isSix
    ? lastingIPv6().map(({ address, interfaceName }) => `${address}%${interfaceName}`)
    : ownIPv4()
  const failures = await Promise.all(
    addresses.map((address) =>
      // Use the port of mDNS, because a firewall may allow multicast only there.
      echo(group, PORT, (socket) => {
        socket.addMembership(group, interfaceOf(address))
        socket.setMulticastInterface(interfaceOf(address))
        // With a TTL of 0, the multicast packet does not leave this machine.
        socket.setMulticastTTL(0)
      }),
    ),
  )
  const working = addresses.filter((_, at) => failures[at] === null).join(', ')
  if (working !== '') return check('multicast', 'ok', `this machine hears itself on ${working}`)
  const reason = failures[0] ?? 'this machine has no address but loopback'
  return check('multicast', 'warning', reason, NAME_A_PEER)
}

/**
 * Sends a UDP packet to the sending socket's own port at `host`. Returns null if it arrives, and
 * otherwise the reason for the failure.
 */
async function echo(
  host: string,
  port: number,
  prepare: (socket: Socket) => void,
): Promise<string | null> {
  const socket = createSocket({ type: host.includes(':') ? 'udp6' : 'udp4', reuseAddr: port !== 0 })
  try {
    await once(socket.bind(port), 'listening')
    prepare(socket)
    // This is an empty DNS query, which other programs on the port ignore.
    socket.send(new Uint8Array(12), socket.address().port, host)
    await once(socket, 'message', { signal: AbortSignal.timeout(ECHO_MS_MAX) })
    return null
  } catch (error) {
    const { name, message } = error as Error
    return name === 'AbortError' ? `a packet to ${host} does not arrive` : message
  } finally {
    socket.close()
  }
}

export async function checkFreeSpace(directory: string): Promise<Check> {
  const bytes = await freeBytesAt(directory)
  if (bytes === null) return check('disk', 'skipped', `the free space in ${directory} is unknown`)
  const detail = `${sizeText(bytes)} free in ${directory}`
  if (bytes >= FREE_BYTES_MIN) return check('disk', 'ok', detail)
  const command = `df -h ${shellWord(directory, '<data directory>')}`
  return check('disk', 'failed', detail, step('Make room on this disk', command))
}

export async function checkFsync(directory: string): Promise<Check> {
  try {
    const timesMs = (await timeFsyncs(directory)).sort((a, b) => a - b)
    const at = (share: number): number => timesMs[Math.ceil(share * timesMs.length) - 1] ?? 0
    const [median, p99] = [at(0.5), at(0.99)].map(durationText)
    const detail = `p99 ${p99}, median ${median}, of ${timesMs.length} writes`
    if (at(0.99) < FSYNC_MS_SLOW) return check('fsync', 'ok', detail)
    const text = 'Writes wait for this disk. Use a faster one, or see what keeps it busy'
    return check('fsync', 'warning', detail, step(text, 'iostat -x 1'))
  } catch (error) {
    const text = 'Make room, run this as the user of the node, or name its directory with --data'
    return check('fsync', 'failed', (error as Error).message, step(text))
  }
}

/** Measures fsync latency. Like the write-ahead log, it writes into preallocated space. */
async function timeFsyncs(directory: string): Promise<number[]> {
  const path = join(directory, `.raft-p2p-doctor-${randomBytes(8).toString('hex')}`)
  const file = await open(path, 'wx', 0o600)
  try {
    // Unlinking the open file ensures that it disappears even if this process is killed.
    await unlink(path)
    await file.writeFile(new Uint8Array(FSYNCS.count * FSYNCS.bytes))
    await file.sync()
    const block = randomBytes(FSYNCS.bytes)
    const timesMs: number[] = []
    const endMs = performance.now() + FSYNCS.msMax
    do {
      const startMs = performance.now()
      await file.write(block, 0, block.length, timesMs.length * block.length)
      await file.datasync()
      timesMs.push(performance.now() - startMs)
    } while (timesMs.length < FSYNCS.count && performance.now() < endMs)
    return timesMs
  } finally {
    await file.close()
  }
}
