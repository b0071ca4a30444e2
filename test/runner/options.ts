/** Reads the runner's command line (docs/internals/testing.md), and selects the files. */
import { existsSync, readdirSync } from 'node:fs'
import { join, relative, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'

export const ROOT = fileURLToPath(new URL('../..', import.meta.url))

const FLAG = { type: 'boolean', default: false } as const
const FLAGS = {
  short: FLAG,
  'with-long': FLAG,
  strict: FLAG,
  record: FLAG,
  resume: FLAG,
  reverse: FLAG,
  'no-build': FLAG,
  'no-namespaces': FLAG,
  test: { type: 'string' },
  repeat: { type: 'string', default: '1' },
  without: { type: 'string', multiple: true },
} as const

export type Options = ReturnType<typeof readOptions>

export function readOptions(args: string[]) {
  const { values, positionals } = parseArgs({ args, options: FLAGS, allowPositionals: true })
  if (!/^[1-9]\d*$/.test(values.repeat)) {
    throw new Error(`--repeat must be an integer of at least 1, but is "${values.repeat}"`)
  }
  if (values.record && values.test !== undefined) {
    throw new Error('--record needs whole files, but --test runs only a part of each')
  }
  if (values.resume && values.repeat !== '1') {
    throw new Error(`--resume needs one result for each file, but --repeat is ${values.repeat}`)
  }
  const without = (values.without ?? []).flatMap((list) => list.split(','))
  const paths = select(positionals).filter((path) => !without.some((part) => path.includes(part)))
  return { ...values, repeat: Number(values.repeat), paths }
}

export function filesUnder(directory: string): string[] {
  return readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name)
    if (entry.isDirectory()) return entry.name === 'node_modules' ? [] : filesUnder(path)
    return [path]
  })
}

/** An argument that names a file selects it, whatever its name. Any other is a part of a path. */
function select(args: readonly string[]): string[] {
  const all = filesUnder(join(ROOT, 'test'))
    .map((path) => relative(ROOT, path))
    .filter((path) => path.endsWith('.test.ts'))
    .sort()
  const chosen = args.flatMap((arg) => {
    const file = resolve(ROOT, arg)
    if (arg.endsWith('.ts') && existsSync(file)) return relative(ROOT, file)
    const found = all.filter((path) => path.includes(arg))
    if (found.length === 0) throw new Error(`no test file has "${arg}" in its path`)
    return found
  })
  return args.length === 0 ? all : [...new Set(chosen)]
}
