/** The bounded log of a function on the disk. */
import { appendFileSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LogFile } from '../../../base/files/log-file.ts'
import { cleanUp, temporaryDirectory } from '../../support/process/harness.ts'

const textsOf = (file: LogFile) =>
  new Promise<string[]>((resolve) => file.read((lines) => resolve(lines.map(({ text }) => text))))
test.after(cleanUp)

test('it keeps the newest lines within 2 MiB, whatever the bursts', async () => {
  const folder = temporaryDirectory()
  const file = new LogFile(join(folder, 'a'))
  let count = 0
  for (const burst of [1, 5000, 300, 300, 300, 300]) {
    for (let left = burst; left > 0; left--) file.add({ at: '', text: `${++count}`.padEnd(900) })
    await file.flush()
    assert.ok(
      readdirSync(folder).reduce((sum, name) => sum + statSync(join(folder, name)).size, 0) <=
        2 ** 21,
    )
  }
  const numbers = (await textsOf(new LogFile(join(folder, 'a')))).map(Number).reverse()
  assert.equal(
    numbers,
    Array.from({ length: 1200 }, (_, at) => count - at),
  )
})

test('a disk that refuses writes, or a torn line, loses no other line', async () => {
  const folder = join(temporaryDirectory(), 'logs')
  const file = new LogFile(join(folder, 'a'))
  const add = (text: string) => {
    file.add({ at: '', text })
    return file.flush()
  }
  writeFileSync(folder, '')
  await add('refused')
  assert.equal(await textsOf(file), ['refused'])
  rmSync(folder)
  await add('taken')
  appendFileSync(join(folder, 'a'), '\n{"at":"')
  await add('after')
  assert.equal(await textsOf(new LogFile(join(folder, 'a'))), ['refused', 'taken', 'after'])
})

test.run()
