/**
 * A step of the build: makes dist/functions/child.mjs, the program that runs a deployed function.
 * It holds the packages that it imports, because its process may read no other file. Where packages
 * lie depends on the package manager: pnpm reaches them through symbolic links, and Yarn keeps them
 * in archives that only its own loader opens. It also bundles the modules that run inside workerd.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build, type Plugin } from 'esbuild'

const ROOT = fileURLToPath(new URL('..', import.meta.url))
const PACKAGES = ['ws', 'croner', '@hono/node-server', 'hono']

/** A function connects with a token, so it never loads the code for topics, which is native. */
const withoutTopics: Plugin = {
  name: 'without topics',
  setup({ onResolve }) {
    onResolve({ filter: /\/topic[\w-]*\.ts$|secret-stream$/ }, ({ kind }) =>
      kind === 'dynamic-import' ? { external: true } : null,
    )
  },
}

const licenses = PACKAGES.map(
  (name) => `/* ${name}\n\n${readFileSync(join(ROOT, 'node_modules', name, 'LICENSE'), 'utf8')}*/`,
)
// ws is CommonJS, and requires Node's modules.
const defineRequire = "const require = (await import('node:module')).createRequire(import.meta.url)"

const { metafile } = await build({
  absWorkingDir: ROOT,
  entryPoints: ['functions/child.ts'],
  outfile: 'dist/functions/child.mjs',
  tsconfig: 'tsconfig.build.json',
  bundle: true,
  platform: 'node',
  format: 'esm',
  target: 'node26',
  metafile: true,
  // Optional native helpers of ws.
  external: ['bufferutil', 'utf-8-validate'],
  banner: { js: [...licenses, defineRequire].join('\n') },
  plugins: [withoutTopics],
})

for (const path of Object.keys(metafile.inputs)) {
  const name = /.*node_modules\/((@[^/]+\/)?[^/]+)/.exec(path)?.[1]
  if (name === undefined || PACKAGES.includes(name)) continue
  throw new Error(`child.mjs holds ${name} without its license: add it to PACKAGES`)
}

// These modules run inside workerd, which gets each as one text.
const INSIDE = 'functions/workerd/inside'
const common = { absWorkingDir: ROOT, tsconfig: 'tsconfig.build.json', bundle: true }
await build({
  ...common,
  entryPoints: [
    'allowed',
    'background',
    'control',
    'd1',
    'extension',
    'queues',
    'r2',
    'server/server',
    'workflows',
  ].map((name) => `${INSIDE}/${name}.ts`),
  outdir: `dist/${INSIDE}`,
  outExtension: { '.js': '.mjs' },
  format: 'esm',
  external: [
    'node:*',
    'cloudflare:node',
    'cloudflare:workers',
    'cloudflare-internal:*',
    'workerd:unsafe',
    'workerd-d1',
    'workerd-queues',
    'workerd-r2',
    'workerd-workflows',
  ],
})
await build({
  ...common,
  entryPoints: [`${INSIDE}/extension.ts`],
  outfile: `dist/${INSIDE}/extension-script.mjs`,
  globalName: 'extension',
})
