/** Writes the files of a Workers project. An object is written as JSON. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

export type ProjectFiles = Readonly<Record<string, string | Uint8Array | object>>

export function writeFiles(folder: string, files: ProjectFiles): string {
  for (const [name, content] of Object.entries(files)) {
    const isRaw = typeof content === 'string' || content instanceof Uint8Array
    mkdirSync(dirname(join(folder, name)), { recursive: true })
    writeFileSync(join(folder, name), isRaw ? content : JSON.stringify(content))
  }
  return folder
}
