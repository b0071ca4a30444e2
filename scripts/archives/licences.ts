/** Collects the licences of all that an archive holds into one text. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { NODE_VERSION } from './node-runtime.ts'

const APACHE = ['node_modules/b4a/LICENSE', /Apache License.*END OF TERMS AND CONDITIONS/s] as const
/** Some packages only name their licence. These files of the archive have its standard terms. */
const TERMS: Readonly<Record<string, readonly [string, RegExp]>> = {
  MIT: ['LICENSE', /Permission is.*/s],
  ISC: ['node_modules/picocolors/LICENSE', /Permission to.*/s],
  'Apache-2.0': APACHE,
  'MIT OR Apache-2.0': APACHE,
}

/** `packages` are folders below `root`. Throws for a package whose terms are unknown. */
export function licencesOf(root: string, packages: readonly string[]): string {
  const read = (...path: string[]): string => readFileSync(join(root, ...path), 'utf8')
  const ofPackage = (folder: string): string[] => {
    const { name, version, license, author } = JSON.parse(read(folder, 'package.json'))
    const texts = readdirSync(join(root, folder), { withFileTypes: true })
      .filter((one) => one.isFile() && /^(licen[cs]e|copying|notice)/i.test(one.name))
      .map((one) => read(folder, one.name))
    if (texts.length > 0) return [`${name} ${version}`, ...texts]
    const [file, pattern] = TERMS[license] ?? []
    const terms = file && pattern?.exec(read(file))?.[0]
    if (!terms)
      throw new Error(`${name} needs a licence file or a row in TERMS, but has only "${license}"`)
    return [
      `${name} ${version}`,
      `${license}, by ${author?.name || author || 'its authors'}`,
      terms,
    ]
  }
  // web/build.ts ends each page with the licences of its bundled packages.
  const ofPage = (name: string): string[] => {
    const page = read('dist/web', name)
    return [`The packages in dist/web/${name}`, page.slice(page.lastIndexOf('<!--\n') + 5, -4)]
  }
  return [
    ofPackage('.'),
    [`Node.js ${NODE_VERSION}`, read('runtime/LICENSE')],
    ['esbuild', read('dist/cjs/esbuild/LICENSE.md')],
    ...packages.map(ofPackage),
    ...readdirSync(join(root, 'dist/web'))
      .filter((name) => name.endsWith('.html'))
      .map(ofPage),
  ]
    .map((parts) => `===== ${parts.join('\n\n').trimEnd()}\n`)
    .join('\n')
}
