/** `npm run stage`: causes failures in real clusters, and prints what `status` says of each. */
import { randomInt } from 'node:crypto'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { FAILURES, type Failure } from './failures.ts'
import { Scene } from './scene.ts'

const failures = Object.entries<Failure>(FAILURES)
const USAGE = `npm run stage -- <name>...|all [--on NODE]... [--mend] [--out DIR]
  --on NODE  ask this node (default: n2, which is healthy)
  --mend     then do what the screen says, and wait until the cluster is healthy
  --out DIR  save screen and dashboard under a random letter, for a blind trial (needs Chromium)
${failures.map(([name, { needs }]) => `\n  ${name}${needs ? ` (needs ${needs})` : ''}`).join('')}`

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    on: { type: 'string', multiple: true, default: ['n2'] },
    mend: { type: 'boolean' },
    out: { type: 'string' },
  },
})
const chosen = failures.filter(([name]) => positionals.some((one) => one === name || one === 'all'))
if (chosen.length === 0 || positionals.some((name) => name !== 'all' && !(name in FAILURES))) {
  console.error(USAGE)
  process.exit(2)
}
process.env.RAFT_P2P_DHT = 'off'

/** A random letter that no earlier run has taken, so that the name tells nothing of the failure. */
function freePath(folder: string): string {
  mkdirSync(folder, { recursive: true })
  const paths = failures.map((_, at) => `${folder}/${(10 + at).toString(36)}`)
  const free = paths.filter((path) => !existsSync(`${path}.txt`))
  if (free.length === 0) throw new Error(`${folder} holds a whole trial: name another folder`)
  return free[randomInt(free.length)] as string
}

async function stage(scene: Scene, { kind, cause }: Failure): Promise<void> {
  const mend = await cause(scene)
  const finding = await scene.finding('n2', kind)
  let screen = ''
  for (const node of values.on) {
    const { stdout, stderr } = await scene.run(node, 'status')
    screen += `${node}$ raft-p2p status\n${stdout}${stderr}\n`
  }
  process.stdout.write(screen)
  if (values.out !== undefined) {
    const path = freePath(values.out)
    writeFileSync(`${path}.txt`, screen, { flag: 'wx' })
    await scene.photograph(values.on[0] ?? 'n2', `${path}.png`)
    console.log(`written to ${path}.txt and .png`)
  }
  if (values.mend !== true) return
  await mend(finding)
  await scene.healthy()
  console.log('mended: the cluster is healthy and takes a write')
}

for (const [name, failure] of chosen) {
  console.log(`\n=== ${name}`)
  const scene = new Scene()
  const interrupt = (): void => void scene.close().finally(() => process.exit(130))
  process.once('SIGINT', interrupt)
  try {
    await stage(scene, failure)
  } catch (error) {
    const needs = failure.needs === undefined ? '' : ` (it needs ${failure.needs})`
    console.error(`${name} failed${needs}: ${(error as Error).message}`)
    process.exitCode = 1
  }
  await scene.close()
  process.off('SIGINT', interrupt)
}
