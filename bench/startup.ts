/**
 * What a command costs from its start to its end, beside `node -e 0`, and what a node costs until
 * it listens. Processor time holds on a busy machine too; elapsed time needs a quiet one. Linux
 * only.
 * `npx tsx bench/startup.ts [executable of another build]` after `npm run build`.
 */
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { CLI, cleanUp, NodeProcess, temporaryDirectory } from '../test/support/process/harness.ts'

const ROUNDS = 20
const NODE_ROUNDS = 5
const TICK_MS = 10
const [, , cli = CLI] = process.argv
const env = { ...process.env, RAFT_P2P_DHT: 'off', RAFT_P2P_DATA_ROOT: temporaryDirectory() }

/** User and system time of a process, and of its children that have ended. */
function processorMs(pid: number): { own: number; children: number } {
  const stat = readFileSync(`/proc/${pid}/stat`, 'latin1')
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  const sum = (at: number) => (Number(fields[at]) + Number(fields[at + 1])) * TICK_MS
  return { own: sum(11), children: sum(13) }
}

/** Runs the commands in turn, so that a change in the load of the machine meets all of them. */
function measureCommands(commands: readonly (readonly string[])[]): void {
  const rows = commands.map((args) => ({ args, usedMs: 0, elapsedMs: 0 }))
  for (let round = 0; round < ROUNDS; round++) {
    for (const row of rows) {
      const usedMs = processorMs(process.pid).children
      const startMs = performance.now()
      execFileSync(process.execPath, row.args, { env })
      row.elapsedMs += (performance.now() - startMs) / ROUNDS
      row.usedMs += (processorMs(process.pid).children - usedMs) / ROUNDS
    }
  }
  for (const { args, usedMs, elapsedMs } of rows) {
    const name = args[0] === cli ? args.slice(1) : ['node', ...args]
    const ratio = (usedMs / (rows[0]?.usedMs ?? 0)).toFixed(1)
    const times = `processor ${usedMs.toFixed(0)} ms (${ratio} x), elapsed ${elapsedMs.toFixed(0)} ms`
    console.log(`${name.join(' ').padEnd(12)}${times}`)
  }
}

function startNode(): NodeProcess {
  const args = ['--expect', '1', '--no-lan']
  return new NodeProcess({ cli, env, args, data: temporaryDirectory() })
}

async function measureJoin(): Promise<void> {
  let usedMs = 0
  let residentMiB = 0
  for (let round = 0; round < NODE_ROUNDS; round++) {
    const node = startNode()
    await node.url()
    usedMs += processorMs(node.pid).own / NODE_ROUNDS
    const status = readFileSync(`/proc/${node.pid}/status`, 'latin1')
    residentMiB += Number(/VmRSS:\s*(\d+)/.exec(status)?.[1]) / 1024 / NODE_ROUNDS
    await node.kill()
  }
  const memory = `${residentMiB.toFixed(0)} MiB resident`
  console.log(`${'join'.padEnd(12)}processor ${usedMs.toFixed(0)} ms until it listens, ${memory}`)
}

try {
  await startNode().ready()
  const commands = [['--help'], ['put', 'key', 'v'], ['get', 'key']]
  measureCommands([['-e', '0'], ...commands.map((args) => [cli, ...args])])
  await measureJoin()
} finally {
  await cleanUp()
}
