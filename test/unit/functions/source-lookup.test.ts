/** Compares the source map reader with Node's own. */
import { SourceMap } from 'node:module'
import { fileURLToPath } from 'node:url'
import { buildSync } from 'esbuild'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SourceLookup } from '../../../functions/built-in/source-lookup.ts'

const lookup = suite('source lookup')

for (const minify of [false, true]) {
  lookup(`finds what Node finds in a bundle${minify ? ' with long lines' : ''}`, () => {
    const main = fileURLToPath(new URL('../../../client/client.ts', import.meta.url))
    const output = { write: false, outfile: 'out.js', sourcemap: 'external' } as const
    const built = buildSync({
      entryPoints: [main],
      bundle: true,
      platform: 'node',
      minify,
      ...output,
    })
    const [map = '', code = ''] = built.outputFiles.map(({ text }) => text)
    const ours = new SourceLookup(map)
    const theirs = new SourceMap(JSON.parse(map))
    let compared = 0
    for (let at = 0; at < code.length; at += 499) {
      const before = code.slice(0, at).split('\n')
      const line = before.length - 1
      const column = before.at(-1)?.length ?? 0
      const entry = theirs.findEntry(line, column) as Record<string, number>
      // Node answers with the last segment of an earlier line, too.
      const isMapped = entry.generatedLine === line
      const { originalSource, originalLine = 0, originalColumn = 0 } = entry
      const location = `${originalSource}:${originalLine + 1}:${originalColumn + 1}`
      assert.is(ours.find(line + 1, column + 1), isMapped ? location : null)
      if (isMapped) compared++
    }
    assert.ok(compared > 100, `${compared} positions`)
  })
}

lookup('a segment without a source, and a map without segments', () => {
  const of = (mappings: string) => new SourceLookup(JSON.stringify({ sources: ['a'], mappings }))
  const found = [1, 3, 5].map((column) => of(';AACA,E,EAAC').find(2, column))
  assert.equal(found, ['a:2:1', null, 'a:2:2'])
  assert.is(of('').find(1, 1), null)
})

lookup.run()
