/**
 * Who may import whom, and what pure code may never touch. The rules are the picture of the layers
 * and the table in ARCHITECTURE.md.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { matches, readTable, refusal, rowOf } from './import-table.ts'
import { codeOnly, importsOf, isSource, LAYERS, layerOf, projectFiles, read } from './source.ts'

const IMPURE =
  /\b(Date|Math\.random|Promise|async|await|console|setTimeout|setInterval|setImmediate|queueMicrotask|process|performance|globalThis|crypto)\b/

const files = projectFiles()
const code = files.filter((path) => isSource(path) && !path.endsWith('.d.ts'))
const rows = readTable(read('ARCHITECTURE.md'))

/**
 * What node/tsconfig.pure.json compiles without any environment, and all that it imports of ours.
 */
function pureFiles(): string[] {
  const { include } = JSON.parse(read('node/tsconfig.pure.json')) as { include: string[] }
  const patterns = include.map((entry) => {
    const path = entry.startsWith('../') ? entry.slice(3) : `node/${entry}`
    return path.endsWith('.ts') ? path : `${path}/`
  })
  const pure = new Set(code.filter((path) => patterns.some((pattern) => matches(pattern, path))))
  // A Set grows while it is walked, so this visits what it adds.
  for (const path of pure) {
    for (const { target } of importsOf(path, read(path)))
      if (code.includes(target)) pure.add(target)
  }
  return [...pure].sort()
}

const imports = suite('imports')

imports('each top-level folder of the product has a layer', () => {
  const { include } = JSON.parse(read('tsconfig.build.json')) as { include: string[] }
  assert.equal(LAYERS.flat().sort(), [...include, 'web'].sort())
})

imports('a folder imports only the layers below its own', () => {
  const folderOf = (path: string) => path.split('/')[0]
  const product = files.filter((path) => /\.tsx?$/.test(path) && layerOf(path) !== -1)
  assert.ok(product.length > 1000, `${product.length} files`)
  const upwards = product.flatMap((path) =>
    importsOf(path, read(path))
      .filter(({ specifier }) => specifier.startsWith('.'))
      .filter(({ target }) => folderOf(target) !== folderOf(path))
      .filter(({ target }) => layerOf(target) <= layerOf(path))
      .map(({ target }) => `${path} -> ${target}`),
  )
  assert.equal(upwards, [])
})

imports('no file imports what its row does not name', () => {
  const refused = code.flatMap((path) => {
    const row = rowOf(rows, path)
    if (row === undefined) return []
    return importsOf(path, read(path))
      .filter(({ specifier }) => /^(\.|node:)/.test(specifier))
      .map((found) => refusal(row, found))
      .filter((target) => target !== null)
      .map((target) => `${path} -> ${target}`)
  })
  assert.equal(refused, [])
})

imports('no row allows what nobody imports any more', () => {
  const stale = rows.flatMap((row) => {
    const targets = code
      .filter((path) => rowOf(rows, path) === row)
      .flatMap((path) => importsOf(path, read(path)).map((found) => found.target))
    return [...row.values, ...row.types]
      .filter((pattern) => !targets.some((target) => matches(pattern, target)))
      .map((pattern) => `${row.files.join(' ')} -> ${pattern}`)
  })
  assert.equal(stale, [])
})

imports('the command line and the dashboard make only typed admin calls', () => {
  const frontEnds = files.filter((path) => /^(cli|web)\/.*\.tsx?$/.test(path))
  assert.ok(frontEnds.includes('web/dashboard/members.tsx'))
  const raw = frontEnds.filter(
    (path) =>
      /\.admin\(|\['admin'\]|FILES_OPERATION/.test(read(path)) ||
      importsOf(path, read(path)).some(({ target }) => target === 'client/file-requests.ts'),
  )
  assert.equal(raw, [])
})

imports('storage touches node:fs only through node-disk.ts', () => {
  const users = code
    .filter(
      (path) =>
        /^(node\/storage|directory)\//.test(path) && !/(pid-namespace|settle-topic)/.test(path),
    )
    .filter((path) => importsOf(path, read(path)).some(({ target }) => /^node:fs/.test(target)))
  assert.equal(users, ['directory/node-disk.ts'])
})

imports('in the client library, only the entry for Node, Bun and Deno locates a cluster', () => {
  const isLocating = (target: string) =>
    /^(client\/locate|directory|diagnosis|discovery|options)\//.test(target)
  const users = code
    .filter((path) => path.startsWith('client/') && !isLocating(path))
    .filter((path) => importsOf(path, read(path)).some(({ target }) => isLocating(target)))
  assert.equal(users, ['client/node.ts'])
})

imports('every package that the product imports is a dependency', () => {
  const declared = JSON.parse(read('package.json')) as Record<string, Record<string, string>>
  // The build ships esbuild's JavaScript, which runs only with binaries of the same version.
  const esbuild = declared.devDependencies?.esbuild
  const binaries = Object.entries(declared.optionalDependencies ?? {})
  for (const [name, version] of binaries)
    if (name.startsWith('@esbuild/')) assert.is(version, esbuild, name)
  const dependencies: Record<string, unknown> = {
    ...declared.dependencies,
    ...declared.peerDependencies,
    // workerd itself supplies these modules to functions/workerd/inside/.
    'cloudflare-internal:sockets': true,
    'cloudflare:node': true,
    'cloudflare:workers': true,
    'cloudflare-internal:workers': true,
    'workerd:unsafe': true,
    'workerd-d1': true,
    'workerd-queues': true,
    'workerd-r2': true,
    'workerd-workflows': true,
  }
  // The build puts it into the program of a function, and emits that folder in no other form.
  const isBundled = (path: string, target: string): boolean =>
    path.startsWith('functions/built-in/') && target === '@hono/node-server'
  const undeclared = code.flatMap((path) =>
    importsOf(path, read(path))
      .filter(({ specifier, target }) => !/^(\.|node:)/.test(specifier) && !dependencies[target])
      .filter(({ target }) => !isBundled(path, target))
      // An install has no package esbuild, so its code must come from `loadEsbuild`.
      .filter(({ target, typeOnly }) => !(target === 'esbuild' && typeOnly))
      .map(({ target }) => `${path} -> ${target}`),
  )
  assert.equal(undeclared, [])
})

imports('a relative import names a file that exists, with its extension', () => {
  const typescript = files.filter((path) => path.endsWith('.ts'))
  const wrong = typescript.flatMap((path) =>
    importsOf(path, read(path))
      .filter(({ specifier }) => specifier.startsWith('.'))
      .filter(({ specifier, target }) => !/\.(ts|mjs)$/.test(specifier) || !files.includes(target))
      .map(({ specifier }) => `${path}: ${specifier}`),
  )
  assert.equal(wrong, [])
})

const purity = suite('pure code')

purity('has no clock, timer, randomness, promise or console', () => {
  const pure = pureFiles()
  assert.ok(pure.some((path) => path.startsWith('node/raft/')))
  const wrong = pure.flatMap((path) =>
    codeOnly(read(path))
      .split('\n')
      .map((line, index) => ({ line, place: `${path}:${index + 1}` }))
      .filter(({ line }) => IMPURE.test(line))
      .map(({ line, place }) => `${place}: ${line.trim()}`),
  )
  assert.equal(wrong, [])
})

const reading = suite('how imports are read')

reading('every form is seen, and comments are not', () => {
  const source = [
    "import { a, type B } from './a.ts'",
    "import type { C } from '../c.ts'",
    "import { type D, type E } from './d.ts'",
    "export { f } from './f.ts'",
    "import 'side-effect'",
    "const late = await import('@scope/name/deep')",
    "type T = typeof import('node:fs')",
    "// import { no } from 'commented'",
    "/* import { no } from 'commented' */",
    "const url = 'ws://host' // import 'commented'",
    'import {\n  g,\n  h,\n} from "node:net"',
  ].join('\n')
  const found = importsOf('node/x/y.ts', source)
  assert.equal(found.map(({ target, typeOnly }) => `${target}${typeOnly ? ' type' : ''}`).sort(), [
    '@scope/name',
    'node/c.ts type',
    'node/x/a.ts',
    'node/x/d.ts type',
    'node/x/f.ts',
    'node:fs type',
    'node:net',
    'side-effect',
  ])
})

reading('a row refuses what it does not name, and values where only types are allowed', () => {
  const [row] = readTable(
    '| files | may import | types only | why |\n|---|---|---|---|\n| `a/` | `node:*` | `b/` | |\n',
  )
  if (row === undefined) throw new Error('no row')
  const ask = (target: string, typeOnly = false) =>
    refusal(row, { specifier: target, target, typeOnly })
  assert.is(ask('a/x.ts'), null)
  assert.is(ask('node:fs'), null)
  assert.is(ask('b/x.ts', true), null)
  assert.is(ask('b/x.ts'), 'b/x.ts (types only)')
  assert.is(ask('c/x.ts', true), 'c/x.ts')
})

reading('braces stand for several entries', () => {
  const rows = readTable(
    '| files | may import | types only |\n|---|---|---|\n| `a/{b,c}.ts` | `d/` | `e/{f/,g.ts}` |\n',
  )
  assert.equal(rows, [{ files: ['a/b.ts', 'a/c.ts'], values: ['d/'], types: ['e/f/', 'e/g.ts'] }])
})

reading('words in comments and strings are not code', () => {
  assert.not.match(codeOnly("const a = 'Date' // Promise\n/* async */"), IMPURE)
  assert.match(codeOnly('const a = Date.now()'), IMPURE)
})

imports.run()
purity.run()
reading.run()
