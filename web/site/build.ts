/** `npm run site`: writes the documentation to site/ as static pages. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { makeSite } from './site.ts'

const OUTPUT = fileURLToPath(new URL('../../site', import.meta.url))

const files = makeSite()
rmSync(OUTPUT, { recursive: true, force: true })
for (const [path, content] of files) {
  mkdirSync(dirname(join(OUTPUT, path)), { recursive: true })
  writeFileSync(join(OUTPUT, path), content)
}
console.log(`${files.size} files. Open ${join(OUTPUT, 'index.html')}`)
