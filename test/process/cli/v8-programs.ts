/**
 * Programs that run with a node's V8 tuning. The tests check which flags they cause, and
 * bench/memory-limits.ts checks the sizes of their heaps.
 */
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { TYPESCRIPT } from '../../runner/run-file.ts'
import { ROOT } from '../../support/process/harness.ts'

export const MIB = 1024 * 1024

export function run(program: string) {
  const module = pathToFileURL(join(ROOT, 'cli/node/v8-flags.ts')).href
  const source = `import { tuneV8, V8Flags } from '${module}'\n${program}`
  const args = ['--import', TYPESCRIPT, '--input-type=module', '--eval', source]
  const env = { ...process.env, NODE_OPTIONS: '' }
  return spawnSync(process.execPath, args, { cwd: ROOT, env, encoding: 'utf8' })
}

/** Returns what the program passes to `report`, and the flags that were set until then. */
function reportOf<T>(program: string): T & { flags: string[] } {
  const { status, stdout, stderr } = run(`
    import { syncBuiltinESMExports } from 'node:module'
    import v8 from 'node:v8'
    const flags = []
    const { setFlagsFromString } = v8
    v8.setFlagsFromString = (flag) => {
      flags.push(flag)
      setFlagsFromString(flag)
    }
    syncBuiltinESMExports()
    const report = (figures) => console.log(JSON.stringify({ ...figures, flags }))
    ${program}
  `)
  if (status !== 0 || stderr !== '') throw new Error(`the program ended with ${status}: ${stderr}`)
  return JSON.parse(stdout)
}

/** Allocates objects that survive young collections, and reports the largest young generation. */
export function keepSurvivors(): { youngMib: number; flags: string[] } {
  return reportOf(`
    import { getHeapSpaceStatistics } from 'node:v8'
    tuneV8()
    const kept = []
    let largest = 0
    let used = 0
    for (let turn = 0; turn < 1500; turn++) {
      kept[turn % 500] = Array.from({ length: 3000 }, (_, at) => ({ at }))
      await new Promise(setImmediate)
      const space = getHeapSpaceStatistics().find((one) => one.space_name === 'new_space')
      // V8 13 adds pages to the young generation while it marks the old one, so the size counts
      // only after a collection.
      if (space.space_used_size < used) largest = Math.max(largest, space.space_size)
      used = space.space_used_size
    }
    report({ youngMib: largest / ${MIB} })
  `)
}
