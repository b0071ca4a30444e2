/**
 * Compares the UDX stream of Bun and Deno with udx-native on Node.
 * `npx tsx bench/udx.ts [ROUNDS]`. Nothing leaves this machine.
 *
 * One process sends to another for 10 s, through a relay in this one that models a line of
 * 20 Mbit/s with a round trip of 40 ms and a buffer of 300 ms. The runtimes take turns.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { type Kind, openEnd, startRelay } from '../test/support/udx-line.ts'
import { median, withRange } from './figures.ts'

const WARM_UP_MS = 3000
const MEASURED_MS = 10_000
const LINE = { mbit: 20, rttMs: 40, bufferMs: 300 }
const BIN = fileURLToPath(new URL('../node_modules/.bin/', import.meta.url))
const RUNTIMES = {
  'Node, native': [process.execPath, '--import', 'tsx'],
  Bun: [`${BIN}bun`],
  Deno: [`${BIN}deno`, 'run', '-A'],
}

/** Prints its port, reads that of the relay, and then prints what it has measured. */
async function runEnd(id: 1 | 2): Promise<void> {
  const kind: Kind = 'Bun' in globalThis || 'Deno' in globalThis ? 'own' : 'native'
  const end = await openEnd(kind, id)
  console.log(end.port)
  const [port] = await once(createInterface(process.stdin), 'line')
  const stream = end.connect(Number(port)).on('error', () => {})
  const block = Buffer.alloc(16 * 1024)
  const fill = (): void => {
    while (stream.write(block));
  }
  let bytes = 0
  stream.on('drain', fill).on('data', ({ length }: Buffer) => {
    bytes += length
  })
  if (id === 1) fill()
  await sleep(WARM_UP_MS)
  bytes = 0
  const before = process.cpuUsage()
  await sleep(MEASURED_MS)
  const { user, system } = process.cpuUsage(before)
  console.log(JSON.stringify({ bytes, cpuMs: (user + system) / 1000 }))
  process.exit()
}

async function measure([file = '', ...args]: readonly string[], lost: number): Promise<number[]> {
  const ends = ['send', 'receive'].map((role) => {
    const words = [...args, fileURLToPath(import.meta.url), role]
    const env = { ...process.env, DENO_NO_UPDATE_CHECK: '1' }
    const child = spawn(file, words, { stdio: ['pipe', 'pipe', 'inherit'], env, timeout: 60_000 })
    return { child, lines: createInterface(child.stdout)[Symbol.asyncIterator]() }
  })
  const nextOfEach = () =>
    Promise.all(ends.map(async ({ lines }) => JSON.parse((await lines.next()).value as string)))
  const relay = await startRelay((await nextOfEach()) as [number, number], { ...LINE, lost })
  for (const { child } of ends) child.stdin.write(`${relay.port}\n`)
  await sleep(WARM_UP_MS)
  relay.lines[0].queuedMs.length = 0
  const [sender, { bytes, cpuMs }] = await nextOfEach()
  relay.close()
  const cpuMsPerMb = (sender.cpuMs + cpuMs) / (bytes / 1e6)
  return [(8 * bytes) / MEASURED_MS / 1000, relay.lines[0].queueMsAt(0.95), cpuMsPerMb]
}

async function compare(rounds: number): Promise<void> {
  for (const lost of [0, 0.02]) {
    const results = new Map(Object.keys(RUNTIMES).map((name) => [name, [] as number[][]]))
    for (let round = 0; round < rounds; round++)
      for (const [name, command] of Object.entries(RUNTIMES))
        results.get(name)?.push(await measure(command, lost))
    const column = (all: number[][] = [], at = 0): number[] => all.map((one) => Number(one[at]))
    const [native] = results.values()
    console.log(`${100 * lost} % loss: Mbit/s; queue in ms, 95th percentile; CPU ms for each MB`)
    for (const [name, all] of results) {
      const cells = [0, 1, 2].map((at) => {
        const ratio = median(column(all, at)) / median(column(native, at))
        return `${withRange(column(all, at), 1)}, ${ratio.toFixed(2)} times`
      })
      console.log(`  ${name}: ${cells.join('; ')}`)
    }
  }
}

const [word = '3'] = process.argv.slice(2)
if (word === 'send' || word === 'receive') await runEnd(word === 'send' ? 1 : 2)
else await compare(Number(word))
