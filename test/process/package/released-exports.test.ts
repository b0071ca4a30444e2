/**
 * The package keeps the exports of every release from 0.3.0 on. test/fixtures/v3/exports.json has
 * each subpath with its conditions, and for each default the names that its module exports. The
 * files of that name in the later folders have what their releases add.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ROOT } from '../../support/process/harness.ts'

const jsonIn = (path: string) => JSON.parse(readFileSync(join(ROOT, path), 'utf8'))

test('every subpath, condition and name of the releases is exported', async () => {
  const manifest = jsonIn('package.json')
  const released = ['v3', 'v5', 'v6', 'v7'].flatMap((one) =>
    Object.entries<string[]>(jsonIn(`test/fixtures/${one}/exports.json`)),
  )
  for (const [entry, names] of released) {
    const target = entry.split(' ').reduce((map, key) => map?.[key], manifest.exports)
    assert.ok(typeof target === 'string' && existsSync(join(ROOT, target)), `${entry} is missing`)
    if (names.length === 0) continue
    const exported = await import(pathToFileURL(join(ROOT, target)).href)
    assert.equal(
      names.filter((name) => exported[name] === undefined),
      [],
      entry,
    )
  }
})

test.run()
