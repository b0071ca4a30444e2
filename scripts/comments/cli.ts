/** Fails if a file has a comment that needs wrapping. With `--write` it wraps them instead. */
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { transformSync } from 'esbuild'
import { wrapComments } from './wrap.ts'

const FILES = ['*.ts', '*.tsx', '*.js', '*.mjs', '*.cjs', ':!test/fixtures']
const listed = execFileSync('git', ['ls-files', '-coz', '--exclude-standard', ...FILES])

for (const path of listed.toString().split('\0').filter(existsSync)) {
  const source = readFileSync(path, 'utf8')
  const wrapped = wrapComments(source)
  if (wrapped === source) continue
  const loader = path.endsWith('.tsx') ? 'tsx' : 'ts'
  const codeOf = (text: string): string =>
    transformSync(text, { loader, minifyWhitespace: true }).code
  // A line in a template literal can look like a comment.
  const isSafe = codeOf(wrapped) === codeOf(source)
  if (isSafe && process.argv.includes('--write')) {
    writeFileSync(path, wrapped)
    continue
  }
  const remedy = isSafe ? 'run `npm run format`' : 'it is inside a string, so wrap it by hand'
  console.error(`${path}: a comment must fit into 100 columns, but one is longer; ${remedy}`)
  process.exitCode = 1
}
