/**
 * A step of the build: makes dist/bun, the entries that `exports` in package.json gives to Bun.
 * Each is the usual entry, and also names by literal paths what `bun build --compile` must embed.
 * Other bundlers would fail on those paths, and never see these files.
 */
import { mkdirSync, writeFileSync } from 'node:fs'

const OUT = new URL('../dist/bun/', import.meta.url)
/** The path of dist/ from those files. */
const DIST = '..'

const FILES = {
  'parts.js': `
import { embedded } from '${DIST}/base/embedded.js'

function addonOf(_, from = '') {
  // Bun never calls the native code of UDX.
  if (from.includes('udx-native')) return {}
  if (!from.includes('sodium-native')) throw new Error('this program lacks the addon of ' + from)
  try {
    // Bun resolves this path only when it compiles, so a plain bundle stays one file.
    return require(\`sodium-native/prebuilds/\${process.platform}-\${process.arch}/sodium-native.node\`)
  } catch (cause) {
    const code = cause.code === 'MODULE_NOT_FOUND' ? 'ADDON_NOT_FOUND' : 'CANNOT_LOAD'
    throw Object.assign(new Error(cause.message, { cause }), { code })
  }
}

// In a compiled program all modules share one \`require\`, and the package require-addon uses this
// member if it exists.
if (Bun.main.startsWith('/$bunfs/')) require.addon ??= addonOf

// Bun replaces the name 'ws', and that package exports no other. It lies below or beside this one.
embedded.ws = () => {
  try {
    return require('../../node_modules/ws/index.js')
  } catch {}
  try {
    return require('../../../ws/index.js')
  } catch {}
}
`,
  'client.js': `
import '${DIST}/bun/parts.js'
export * from '${DIST}/client/node.js'
`,
  'node.js': `
import '${DIST}/bun/parts.js'
import { embedded } from '${DIST}/base/embedded.js'
export * from '${DIST}/server/node.js'

embedded.dashboard = async () =>
  (await import('${DIST}/web/dashboard.html', { with: { type: 'text' } })).default
`,
  'client.d.ts': `export * from '${DIST}/client/node.js'\n`,
  'node.d.ts': `export * from '${DIST}/server/node.js'\n`,
}

mkdirSync(OUT, { recursive: true })
for (const [name, text] of Object.entries(FILES))
  writeFileSync(new URL(name, OUT), text.trimStart())
