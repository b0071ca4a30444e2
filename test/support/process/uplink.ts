/**
 * Makes the uplink of a test host thin, and fills it. The host is one of netns.ts or nat-lab.ts.
 * The kernel does the shaping, which costs far less than test/process/nat/slow-lines.ts, but adds
 * no delay to an idle line.
 */
import { execFileSync } from 'node:child_process'
import { eventually, Running } from './harness.ts'
import type { LabHost } from './netns.ts'

const SINK_PORT = 7999
const FLOOD_MS_MAX = 300_000
const SINK = `
  process.stdin.resume().on('end', process.exit)
  require('node:net')
    .createServer((socket) => socket.on('error', () => {}).once('data', () => console.log('data')))
    .listen(${SINK_PORT}, () => console.log('open'))`
const FLOOD = `
  process.stdin.resume().on('end', process.exit)
  setTimeout(process.exit, ${FLOOD_MS_MAX})
  const socket = require('node:net').connect(${SINK_PORT}, process.argv[1])
  const fill = () => { while (socket.write(Buffer.alloc(65536))); }
  socket.on('connect', fill).on('drain', fill)`

/**
 * Limits what the host sends. Its router drops what would wait longer than `bufferMs`. The result
 * lifts the limit.
 */
export function limitUplink({ prefix }: LabHost, mbit = 5, bufferMs = 300): () => void {
  const tc = (line: string): void => {
    const [file = '', ...args] = [...prefix, 'tc', 'qdisc', ...line.split(' ')]
    execFileSync(file, args)
  }
  tc(`replace dev eth0 root tbf rate ${mbit}mbit burst 8k latency ${bufferMs}ms`)
  return () => tc('del dev eth0 root')
}

/**
 * Limits the uplink of `host`, and lets another program there upload to `sink` as fast as it can,
 * for five minutes at most. The result ends both.
 */
export async function saturateUplink(
  host: LabHost,
  sink: LabHost,
  mbit = 5,
): Promise<() => Promise<void>> {
  const lift = limitUplink(host, mbit)
  const run = ({ prefix }: LabHost, ...args: string[]) =>
    new Running({ command: [...prefix, process.execPath, '-e', ...args], stdin: true })
  const receiver = run(sink, SINK)
  await eventually('the sink of the upload', () => receiver.stdout.includes('open'))
  const sender = run(host, FLOOD, sink.address)
  await eventually('the upload', () => receiver.stdout.includes('data'))
  return async () => {
    await Promise.all([sender.kill(), receiver.kill()])
    lift()
  }
}
