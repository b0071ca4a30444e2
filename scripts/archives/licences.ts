/** Collects the licences of all that an archive holds into one text. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { INNER_LIBRARIES } from './inner-libraries.ts'
import { NODE_VERSION } from './node-runtime.ts'

const APACHE = ['node_modules/b4a/LICENSE', /Apache License.*END OF TERMS AND CONDITIONS/s] as const
/** Some packages only name their licence. These files of the archive have its standard terms. */
const TERMS: Readonly<Record<string, readonly [string, RegExp]>> = {
  MIT: ['LICENSE', /Permission is.*/s],
  ISC: ['node_modules/picocolors/LICENSE', /Permission to.*/s],
  'Apache-2.0': APACHE,
  'MIT OR Apache-2.0': APACHE,
  'BSD-3-Clause': [
    'runtime/LICENSE',
    /(?<=V8 project authors. All rights reserved.\n).*?SUCH DAMAGE\./s,
  ],
  'Unicode-3.0': [
    'runtime/LICENSE',
    /UNICODE LICENSE V3.*?authorization of the copyright holder\./s,
  ],
  Zlib: ['runtime/LICENSE', /This software is provided 'as-is'.*?source distribution\./s],
}
/** For these licences the archive needs no further text of the terms. */
const STATEMENTS: Readonly<Record<string, string>> = {
  'as in Node.js':
    'Node.js has the same libraries. Their notices and terms are in its section above.',
  'public domain': 'Their authors have dedicated them to the public domain.',
  SunPro:
    'It may be used, copied, modified and distributed freely, provided that this notice is preserved.',
  'MPL-2.0':
    'The terms are at https://mozilla.org/MPL/2.0/. The source code is at https://github.com/pyodide/pyodide,\n' +
    'https://crates.io/crates/cssparser and https://crates.io/crates/selectors.',
}

/** `packages` are folders below `root`. Throws for a package whose terms are unknown. */
export function licencesOf(root: string, packages: readonly string[]): string {
  const read = (...path: string[]): string => readFileSync(join(root, ...path), 'utf8')
  const termsOf = (name: string, licence: string): string => {
    const [file, pattern] = TERMS[licence] ?? []
    const terms = file && pattern?.exec(read(file))?.[0]
    if (!terms)
      throw new Error(`${name} needs a licence file or a row in TERMS, but has only "${licence}"`)
    return terms.replace('Google Inc.', 'the copyright holder')
  }
  const inner = Object.entries(INNER_LIBRARIES).flatMap(([program, rows]) =>
    [...new Set(rows.map(([, licence]) => licence))].map((licence) => {
      const notices = rows
        .filter((row) => row[1] === licence)
        .map(
          ([names, , holders]) =>
            names.replaceAll(' ', ', ') + (holders ? `: Copyright (c) ${holders}` : ''),
        )
      const title = `The libraries inside ${program}: ${licence}`
      return [title, notices.join('\n'), STATEMENTS[licence] ?? termsOf(title, licence)]
    }),
  )
  const ofPackage = (folder: string): string[] => {
    const { name, version, license, author } = JSON.parse(read(folder, 'package.json'))
    const texts = readdirSync(join(root, folder), { withFileTypes: true })
      .filter((one) => one.isFile() && /^(licen[cs]e|copying|notice)/i.test(one.name))
      .map((one) => read(folder, one.name))
    if (texts.length > 0) return [`${name} ${version}`, ...texts]
    return [
      `${name} ${version}`,
      `${license}, by ${author?.name || author || 'its authors'}`,
      termsOf(name, license),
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
    ...inner,
    ...readdirSync(join(root, 'dist/web'))
      .filter((name) => name.endsWith('.html'))
      .map(ofPage),
  ]
    .map((parts) => `===== ${parts.join('\n\n').trimEnd()}\n`)
    .join('\n')
}
