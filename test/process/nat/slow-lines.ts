/**
 * Gives every line of a NAT lab delay, jitter, loss and a bandwidth. The kernel's TCP and the real
 * UDX run over it. It needs no netem: the packets pass through a program (slow-lines.py).
 */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { eventually, ROOT, Running } from '../../support/process/harness.ts'
import type { NatLab } from '../../support/process/nat-lab.ts'

export interface LineQuality {
  /** Between two hosts. */
  readonly rttMs: number
  /** The most by which a packet between two hosts is early or late. Packets keep their order. */
  readonly jitterMs: number
  /** The share of the packets from one host to another that is lost. */
  readonly loss: number
  readonly uplinkMbit: number
  readonly downlinkMbit: number
}

/** Call it before anything is started on the hosts. `cleanUp` ends it. */
export async function slowLines(lab: NatLab, quality: LineQuality): Promise<void> {
  const { rttMs, jitterMs, loss, uplinkMbit, downlinkMbit } = quality
  const rates = [uplinkMbit, downlinkMbit].map((mbit) => mbit * 125_000)
  // A packet passes two lines.
  const numbers = [lab.hosts.length, rttMs / 4, jitterMs / 2, loss / 2, ...rates].map(String)
  const script = join(ROOT, 'test/process/nat/slow-lines.py')
  const command = [...lab.internetPrefix, 'python3', script, ...numbers]
  const carrier = new Running({ command, stdin: true })
  await eventually(
    () => `the slow lines\n${carrier.tail()}`,
    () => carrier.stdout.includes('ready'),
  )
  const lines = lab.hosts.flatMap((_, line) => [
    `link add s${line} up type bridge`,
    `link set v${line} master s${line}`,
    `link set a${line} master s${line} up`,
    `link set b${line} master br0 up`,
  ])
  const [file = '', ...args] = [...lab.internetPrefix, 'ip', '-batch', '-']
  execFileSync(file, args, { input: lines.join('\n') })
}
