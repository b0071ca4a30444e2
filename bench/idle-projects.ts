/**
 * The memory of one machine's supervisor with ten idle projects. `npx tsx bench/idle-projects.ts`
 * after `npm run build`. It needs root, and the programs of `.ci/docker-programs` on the PATH.
 */
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { hasEngines, Lab } from '../test/process/projects/lab.ts'
import { notesImage } from '../test/process/projects/notes.ts'
import { cleanUp, temporaryDirectory } from '../test/support/process/harness.ts'
import { writeFiles } from '../test/support/project-files.ts'

process.env.RAFT_P2P_DHT = 'private'
const PROJECTS = 10
const IDLE_MS = 60_000

function descendantsOf(pid: number): number[] {
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? []
  return children.map(Number).flatMap((child) => [child, ...descendantsOf(child)])
}

/** Prints the proportional set size of each kind of process. The containers are the engine's. */
function print(title: string, pid: number): void {
  const kinds = new Map<string, number[]>()
  for (const one of descendantsOf(pid)) {
    const kB = /^Pss:\s+(\d+)/m.exec(readFileSync(`/proc/${one}/smaps_rollup`, 'utf8'))?.[1]
    const name = readFileSync(`/proc/${one}/comm`, 'utf8').trim()
    kinds.getOrInsert(name, []).push(Number(kB) / 1024)
  }
  const sumOf = (all: number[]): string => all.reduce((sum, one) => sum + one, 0).toFixed(0)
  console.log(`${title}: ${sumOf([...kinds.values()].flat())} MiB`)
  for (const [name, all] of kinds) console.log(`  ${all.length} of ${name}: ${sumOf(all)} MiB`)
}

if (hasEngines()) {
  const lab = await Lab.start({ count: 1 })
  try {
    const pid = lab.members[0]?.supervisor.pid as number
    print('without projects', pid)
    const app = { image: await notesImage(lab), volumes: ['data:/data'] }
    const compose = JSON.stringify({ services: { app }, volumes: { data: {} } })
    const cwd = writeFiles(temporaryDirectory(), { 'compose.yaml': compose })
    for (let at = 0; at < PROJECTS; at++) await lab.raft(`deploy p${at} . --no-take-data`, { cwd })
    await sleep(IDLE_MS)
    print(`with ${PROJECTS} idle projects`, pid)
  } finally {
    await lab.close()
    await cleanUp()
  }
}
