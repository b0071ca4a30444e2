/**
 * Gives every line of a NAT lab delay, jitter, loss and a bandwidth. The kernel's TCP and the real
 * UDX run over it. It needs no netem: the packets pass through a program (slow-lines.py).
 */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { ROOT, Running } from '../../support/process/harness.ts'
import type { NatHost, NatLab } from '../../support/process/nat-lab.ts'

export interface LineQuality {
  /** Between two hosts. */
  readonly rttMs: number
  /** The most by which a packet between two hosts is early or late. Packets keep their order. */
  readonly jitterMs: number
  /** The share of the packets from one host to another that is lost. */
  readonly loss: number
  readonly uplinkMbit: number
  readonly downlinkMbit: number
  /** A router drops what would wait longer than this. */
  readonly bufferMs: number
}

export interface Uplink {
  /** The bytes of all frames so far. */
  readonly bytes: number
  /** What the router's buffer adds to everybody's ping now. */
  readonly queuedMs: number
}

export interface SlowLines {
  /** Changes the lines of these hosts, which count from 0. */
  set(hosts: readonly number[], change: Partial<LineQuality>): Promise<unknown>
  uplinks(): Promise<Uplink[]>
}

/** Call it before anything is started on the hosts. `cleanUp` ends it. */
export async function slowLines(lab: NatLab, quality: LineQuality): Promise<SlowLines> {
  let qualities = lab.hosts.map(() => quality)
  const script = join(ROOT, 'test/process/nat/slow-lines.py')
  const command = [...lab.internetPrefix, 'python3', script, `${qualities.length}`]
  const carrier = new Running({ command, stdin: true })
  const answers = createInterface(carrier.child.stdout as Readable)[Symbol.asyncIterator]()
  let last = Promise.resolve<Uplink[]>([])
  const uplinks = (): Promise<Uplink[]> => {
    last = last.then(async () => {
      carrier.write(`${JSON.stringify(qualities)}\n`)
      const { done, value } = await answers.next()
      if (done) throw new Error(`the slow lines have ended\n${carrier.tail()}`)
      return JSON.parse(value)
    })
    return last
  }
  await uplinks()
  ip(
    lab.internetPrefix,
    lab.hosts.flatMap((_, line) => [
      `link add s${line} up type bridge`,
      `link set v${line} master s${line}`,
      `link set a${line} master s${line} txqueuelen 5000 up`,
      `link set b${line} master br0 txqueuelen 5000 up`,
    ]),
  )
  return {
    uplinks,
    set(hosts, change) {
      qualities = qualities.map((one, at) => (hosts.includes(at) ? { ...one, ...change } : one))
      return uplinks()
    },
  }
}

/** It sets a route, because a namespace may not choose every algorithm as its default. */
export function useCongestionControl({ prefix, kind }: NatHost, name: string): void {
  const route = kind === 'open' ? '10.78.0.0/24 dev eth0' : 'default via 192.168.1.1'
  ip(prefix, [`route replace ${route} congctl ${name}`])
}

function ip(prefix: readonly string[], lines: readonly string[]): void {
  const [file = '', ...args] = [...prefix, 'ip', '-batch', '-']
  execFileSync(file, args, { input: lines.join('\n') })
}
