/** What `export` and `import` say about their keys. */
import type { Plan } from '../output/confirm.ts'

export function keysText(count: number): string {
  return `${count} ${count === 1 ? 'key' : 'keys'}`
}

/** An import from stdin is not confirmed, because the user could not answer a prompt there. */
export function importPlan(file: string, keys: number, overwritten: number): Plan {
  return {
    what: [`This puts ${keysText(keys)}, and so overwrites ${keysText(overwritten)}.`],
    value: { file, keys, overwritten },
    isMinor: overwritten === 0 || file === '-',
  }
}
