/**
 * The ports on loopback at which the program listens. Another process there, such as the program of
 * another volume, would answer callers without using this one.
 */
import { once } from 'node:events'
import { readlinkSync } from 'node:fs'
import { readdir, readFile, readlink } from 'node:fs/promises'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Dialled, Targets } from './launcher.ts'

const HOSTS = ['127.0.0.1', '::1']
/** As /proc/net writes them: 127.0.0.1, ::1 and the wildcards, and then all of loopback. */
const TAKES_OUR_CALLS = /^((0{16}FFFF0000)?0100007F|0{24}01000000|0+)$/
const LOOPBACK = /^(0{16}FFFF0000)?\w{6}7F$|^0{24}01000000$/
const LISTENER = /: (\w+):(\w{4}) \w+:0000 0A \S+ \S+ \S+ +\d+ +\d+ +(\d+) /g
/** Callers that wait for the program share one search in this time. */
const SEARCH_MS = 30

export interface Listener {
  readonly port: number
  readonly isPublic: boolean
  readonly takesOurCalls: boolean
  /** What a link in /proc/PID/fd says for it. */
  readonly name: string
}

export async function listeners(): Promise<Listener[]> {
  const tables = ['tcp', 'tcp6'].map((name) =>
    readFile(`/proc/net/${name}`, 'latin1').catch(() => ''),
  )
  return Array.from(
    (await Promise.all(tables)).join('').matchAll(LISTENER),
    ([, address = '', hex = '', inode]) => ({
      port: Number.parseInt(hex, 16),
      isPublic: !LOOPBACK.test(address),
      takesOurCalls: TAKES_OUR_CALLS.test(address),
      name: `socket:[${inode}]`,
    }),
  )
}

/**
 * Keeps the ports from the other volumes of this machine until `release`. Call it before the
 * program starts. After a `problem`, nothing is reserved.
 */
export async function reserveTargets(
  ports: readonly number[],
): Promise<{ readonly problem: string | null; readonly release: () => void }> {
  const locks: Server[] = []
  const release = (): void => {
    for (const lock of locks) lock.close()
  }
  const taken = ports.length === 0 ? [] : (await listeners()).filter((one) => one.takesOurCalls)
  for (const port of new Set(ports)) {
    // Like a port, an abstract socket belongs to the network namespace, and ends with its process.
    const lock = createServer((socket) => socket.destroy()).listen(`\0raft-p2p-target-${port}`)
    locks.push(lock)
    const isReserved = await once(lock, 'listening').then(
      () => false,
      () => true,
    )
    if (!isReserved && !taken.some((one) => one.port === port)) continue
    release()
    const other = isReserved
      ? 'the program of another volume has it'
      : 'another process listens there'
    return { problem: `the program needs port ${port}, but ${other}`, release }
  }
  return { problem: null, release }
}

interface OwnListener {
  /** The descriptor that holds it, under /proc. */
  readonly link: string
  readonly name: string
  hosts: readonly string[]
}

/** Connects only to the listeners of one start of the program. */
export class OwnTargets implements Targets {
  readonly #processes: string
  readonly #say: (line: string) => void
  readonly #known = new Map<number, OwnListener>()
  readonly #searches = new Map<number, Promise<OwnListener | null>>()
  #hasWarned = false

  /** `processes` is the /proc of the program's PID namespace. */
  constructor(processes: string, say: (line: string) => void) {
    this.#processes = processes
    this.#say = say
  }

  async dial(port: number): Promise<Dialled | null> {
    const known = this.#known.get(port)
    const own = known !== undefined && holds(known) ? known : await this.#sharedSearch(port)
    if (own === null) return null
    for (const host of own.hosts) {
      const socket = await dial(host, port)
      if (socket === null) continue
      if (!holds(own)) return socket.destroy() && null
      own.hosts = [host]
      this.#known.set(port, own)
      return { socket, isOwn: () => holds(own) }
    }
    this.#known.delete(port)
    return null
  }

  #sharedSearch(port: number): Promise<OwnListener | null> {
    return this.#searches.getOrInsertComputed(port, () =>
      this.#search(port).finally(
        () => void sleep(SEARCH_MS).then(() => this.#searches.delete(port)),
      ),
    )
  }

  async #search(port: number): Promise<OwnListener | null> {
    const listening = async (): Promise<string[]> =>
      (await listeners())
        .filter((one) => one.port === port && one.takesOurCalls)
        .map(({ name }) => name)
    const names = await listening()
    const [name] = names
    if (name === undefined) return null
    const { links, hidden } = await this.#descriptors()
    const foreign = names.filter((one) => !links.has(one))
    if (foreign.length === 0) return { link: links.get(name) as string, name, hosts: HOSTS }
    // The kernel may hide the descriptors of a process that has forbidden its debugging.
    if (hidden !== undefined) return { ...hidden, hosts: HOSTS }
    if (this.#hasWarned || !(await listening()).some((one) => foreign.includes(one))) return null
    this.#hasWarned = true
    this.#say(
      `callers wait, because a process that is no child of the program listens on port ${port}`,
    )
    return null
  }

  async #descriptors(): Promise<{
    links: Map<string, string>
    hidden: Omit<OwnListener, 'hosts'> | undefined
  }> {
    const links = new Map<string, string>()
    let hidden: Omit<OwnListener, 'hosts'> | undefined
    const entries = await readdir(this.#processes).catch(() => [])
    // Until the namespace has its own /proc, this is the machine's, in which `self` exists.
    if (await readlink(`${this.#processes}/self`).catch(() => false)) return { links, hidden }
    for (const pid of entries.filter((entry) => /^\d+$/.test(entry))) {
      const folder = `${this.#processes}/${pid}/fd`
      const hide = ({ code }: NodeJS.ErrnoException): never[] => {
        if (code === 'EACCES') hidden = { link: `${this.#processes}/mounts`, name: 'self/mounts' }
        return []
      }
      for (const descriptor of await readdir(folder).catch(hide))
        links.set(
          `${await readlink(`${folder}/${descriptor}`).catch(hide)}`,
          `${folder}/${descriptor}`,
        )
    }
    return { links, hidden }
  }
}

function holds({ link, name }: OwnListener): boolean {
  try {
    return readlinkSync(link) === name
  } catch {
    return false
  }
}

export function dial(host: string, port: number): Promise<Socket | null> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, noDelay: true, allowHalfOpen: true })
    socket.once('connect', () => resolve(socket)).on('error', () => resolve(null))
  })
}
