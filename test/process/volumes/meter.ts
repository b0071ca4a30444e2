/** Counts the bytes between a machine's `run` and its node. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Machine } from './lab.ts'

const MIB = 1024 * 1024
/** The primary weighs its log 5 s after the last change. */
const QUIET_MS = 7000
/** The reports and renewals of an idle `run` stay below this in that time. */
const IDLE_BYTES = 20_000

export interface Meter {
  /** Starts `run` behind the meter, and waits until it is the primary or a replica. */
  join(): Promise<void>
  /** Returns the MiB that the work causes, with the upkeep after it. */
  during(work: () => Promise<unknown>, quietMs?: number): Promise<{ sent: number; fetched: number }>
}

export async function meterOf(machine: Machine, token: string): Promise<Meter> {
  const { hostname, port } = new URL(await machine.node.url())
  const counts = { sent: 0, fetched: 0 }
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ host: hostname, port: Number(port), noDelay: true })
    near.on('data', ({ length }) => (counts.sent += length)).on('error', () => far.destroy())
    far.on('data', ({ length }) => (counts.fetched += length)).on('error', () => near.destroy())
    near.pipe(far).pipe(near)
  }).unref()
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}`
  return {
    async join() {
      machine.start(['--connect', url], ['env', `RAFT_P2P_TOKEN=${token}`])
      await machine.says('this machine is')
    },
    async during(work, quietMs = QUIET_MS) {
      Object.assign(counts, { sent: 0, fetched: 0 })
      await work()
      for (let before = -IDLE_BYTES; counts.sent + counts.fetched >= before + IDLE_BYTES;) {
        before = counts.sent + counts.fetched
        await sleep(quietMs)
      }
      return { sent: counts.sent / MIB, fetched: counts.fetched / MIB }
    },
  }
}

/** Returns a Python script that rewrites random pages of 4 KiB of a file. */
export const rewriting = (file: string, mib: number, syncEvery = 0): string => `
import os, random
file = os.open('${file}', os.O_RDWR)
pages = os.fstat(file).st_size // 4096
for count in range(1, int(${mib} * 256) + 1):
    os.pwrite(file, os.urandom(4096), random.randrange(pages) * 4096)
    if ${syncEvery} and count % ${syncEvery} == 0: os.fsync(file)
`
