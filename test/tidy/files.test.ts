/** Names and habits that a reader should be able to rely on in every file. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { LAYERS, layerOf, projectFiles, read } from './source.ts'

const KEBAB = /^[a-z0-9]+(-[a-z0-9]+)*(\.[a-z0-9]+(-[a-z0-9]+)*)*$/
// Spelled in parts, so that this file does not find itself.
const UNFINISHED = new RegExp(`\\b(TO${''}DO|FIX${''}ME|XX${''}X)\\b`)
const MACHINE_PATH = new RegExp(`(^|[\\s'"\`(=])/(${['work', 'root', 'Users'].join('|')})/\\w`, 'm')

const files = projectFiles()
const typescript = files.filter((path) => /\.tsx?$/.test(path))
const text = files.filter((path) => !/\.(png|ico|svg|woff2|bin)$|^package-lock\.json$/.test(path))

function linesMatching(paths: readonly string[], pattern: RegExp): string[] {
  return paths.flatMap((path) =>
    read(path)
      .split('\n')
      .map((line, index) => ({ line, place: `${path}:${index + 1}` }))
      .filter(({ line }) => pattern.test(line))
      .map(({ line, place }) => `${place}: ${line.trim()}`),
  )
}

const tidy = suite('files')

tidy('names are kebab-case, and nothing is called utils', () => {
  const inCode = files.filter((path) => layerOf(path) !== -1 || /^(test|bench|docs)\//.test(path))
  // Hosts of repositories show a page of this name beside the files of its folder.
  const named = inCode.filter((path) => !/^(docs|bench)\/README\.md$/.test(path))
  const parts = named.flatMap((path) => path.split('/').map((part) => ({ path, part })))
  assert.equal(
    parts.filter(({ part }) => !KEBAB.test(part)).map(({ path }) => path),
    [],
  )
  assert.equal(
    parts.filter(({ part }) => /^(utils?|helpers?|misc)(\.|$)/.test(part)).map(({ path }) => path),
    [],
  )
})

tidy('no mark of unfinished work', () => {
  assert.equal(linesMatching(text, UNFINISHED), [])
  assert.match(`// TO${''}DO later`, UNFINISHED)
})

tidy('no path of one machine', () => {
  assert.equal(linesMatching(text, MACHINE_PATH), [])
})

tidy('every source file says what it is', () => {
  const silent = typescript
    .filter((path) => layerOf(path) !== -1)
    .filter((path) => !/^(#!.*\n)?\s*(\/\*\*|\/\/)/.test(read(path)))
  assert.equal(silent, [])
})

const packages = suite('packages')

packages('versions are pinned exactly', () => {
  const { dependencies, devDependencies } = JSON.parse(read('package.json')) as Record<
    string,
    Record<string, string>
  >
  const loose = Object.entries({ ...dependencies, ...devDependencies }).filter(
    ([, version]) => !/^(npm:[\w-]+@)?\d+\.\d+\.\d+(-rc\.\d+)?$/.test(version),
  )
  assert.equal(loose, [])
})

packages('the lock file names no download address', () => {
  assert.not.match(read('package-lock.json'), /"resolved"/)
})

packages('the Docker build and the package get every folder of the source', () => {
  const inImage = read('.dockerignore').split('\n')
  const inPackage = JSON.parse(read('package.json')).files
  assert.ok(LAYERS.flat().includes('node'))
  for (const folder of LAYERS.flat()) {
    assert.ok(inImage.includes(`!${folder}`), `.dockerignore must have !${folder}`)
    // The pages of web/ are shipped only as they are built.
    assert.is(inPackage.includes(folder), folder !== 'web', `${folder} in the package's files`)
  }
})

tidy.run()
packages.run()
