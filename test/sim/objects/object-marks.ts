/** Lists the marks in objects/, which only the object simulator can reach. */
import { fileURLToPath } from 'node:url'
import { marksInCode } from '../marks-in-code.ts'

/** It reads the source, so a bundled simulator must not call it. */
export function objectMarks(): string[] {
  const all = marksInCode(fileURLToPath(new URL('../../../objects', import.meta.url)))
  // The random changes of test/unit/objects/catalog.test.ts reach those of the catalog.
  return all.filter((name) => !name.startsWith('catalog: '))
}
