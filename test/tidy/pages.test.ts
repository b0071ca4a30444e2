/**
 * Pages that stay true: ARCHITECTURE.md names only what is in the code, and no link leads nowhere.
 */
import { dirname, join, normalize } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { codeOnly, isSource, projectFiles, read, withoutComments } from './source.ts'

const page = read('ARCHITECTURE.md')
const lines = page.trimEnd().split('\n')
const tableStart = lines.indexOf('| files | may import | types only |')
const tableEnd = lines.indexOf('', tableStart)
/** The import table has a test of its own, imports.test.ts. */
const prose = [...lines.slice(0, tableStart), ...lines.slice(tableEnd)].join('\n')
const named = [...new Set([...prose.matchAll(/`([^`\n]+)`/g)].map(([, name = '']) => name))]

const files = projectFiles()
const sources = files
  .filter((path) => isSource(path))
  .map((path) => ({ code: codeOnly(read(path)), text: withoutComments(read(path)) }))

const architecture = suite('ARCHITECTURE.md')

architecture('every file and folder that it names exists', () => {
  const paths = named.filter((name) => /^[\w./-]+(\.ts|\/)$/.test(name))
  assert.ok(paths.length > 20, `${paths.length} paths`)
  const missing = paths.filter((path) =>
    path.endsWith('/')
      ? !files.some((file) => file.startsWith(path))
      : !files.some((file) => file === path || (!path.includes('/') && file.endsWith(`/${path}`))),
  )
  assert.equal(missing, [])
})

architecture('every class, method and function that it names exists', () => {
  const names = named.filter((name) => /^[A-Za-z]+(\.(?!ts$)[a-zA-Z]+)?$/.test(name))
  assert.ok(names.length > 20, `${names.length} names`)
  const exists = (name: string): boolean => {
    const [owner = '', member] = name.split('.')
    const type = new RegExp(`\\b(class|interface) ${owner}\\b`)
    if (member !== undefined) {
      const method = new RegExp(`^  (async |\\*)?${member}(<.*>)?\\(`, 'm')
      // An admin operation is a key of its table.
      return sources.some(
        ({ code, text }) => (type.test(code) && method.test(code)) || text.includes(`'${name}': {`),
      )
    }
    const made = new RegExp(`\\bfunction ${name}[(<]`)
    // A frame, an operation or an HTTP method is a word in quotes.
    return sources.some(
      ({ code, text }) => type.test(code) || made.test(code) || text.includes(`'${name}'`),
    )
  }
  assert.equal(
    names.filter((name) => !exists(name)),
    [],
  )
})

const pages = files.filter((path) => path.endsWith('.md'))

/** As hosts of repositories make them: lower case, hyphens for spaces, no punctuation. */
function anchorsIn(path: string): string[] {
  const headings = [...read(path).matchAll(/^#+ (.*)$/gm)].map(([, text = '']) => text)
  return headings.map((text) =>
    text
      .toLowerCase()
      .replace(/[^\w\- ]/g, '')
      .replaceAll(' ', '-'),
  )
}

const links = suite('pages')

links('every link leads to a file, and to a heading in it', () => {
  const found = pages.flatMap((page) =>
    [...read(page).matchAll(/\]\((?!\w+:)([^)#\s]*)(?:#([^)\s]+))?\)/g)].map(
      ([link, path = '', anchor]) => {
        const target = path === '' ? page : normalize(join(dirname(page), path))
        const exists = files.includes(target) && (!anchor || anchorsIn(target).includes(anchor))
        return { link: `${page} ${link}`, exists }
      },
    ),
  )
  assert.ok(found.length > 20, `${found.length} links`)
  assert.equal(
    found.filter(({ exists }) => !exists).map(({ link }) => link),
    [],
  )
})

links('every source file and folder that a page names with its path exists', () => {
  const named = pages.flatMap((page) =>
    [
      ...read(page).matchAll(
        /`((?:base|options|directory|server|diagnosis|objects|functions(?!\/NAME)|protocol|client|discovery|hosting|volumes|projects|backup|node|cli|test|bench)\/[\w./-]*)`/g,
      ),
    ].map(([, path = '']) => ({ page, path })),
  )
  assert.ok(named.length > 100, `${named.length} paths`)
  const missing = named.filter(
    ({ path }) =>
      !files.some((file) => (path.endsWith('/') ? file.startsWith(path) : file === path)),
  )
  assert.equal(
    missing.map(({ page, path }) => `${page}: ${path}`),
    [],
  )
})

links('docs/README.md lists every page of docs/', () => {
  const index = read('docs/README.md')
  const names = pages.flatMap((path) => /^docs\/(.+)$/.exec(path)?.[1] ?? [])
  assert.equal(
    names.filter((name) => name !== 'README.md' && !index.includes(`](${name})`)),
    [],
  )
})

links("each figure of the README's table stands on the page of benchmarks", () => {
  const table = /^\| case \| raft-p2p .*?\n\n/ms.exec(read('README.md'))?.[0] ?? ''
  const figures = table.match(/(?<=[|:] )[\d,.]+(?=(\/s| [\w/]+) \|)/g) ?? []
  assert.ok(figures.length >= 16, `${figures.length} figures`)
  const published = new Set(read('docs/reference/benchmarks.md').match(/\d+([,.]\d+)*/g))
  assert.equal(
    figures.filter((figure) => !published.has(figure)),
    [],
  )
})

architecture.run()
links.run()
