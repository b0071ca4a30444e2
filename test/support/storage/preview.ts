/**
 * The fixtures that the preview wrote (test/fixtures/preview), and one form in which its keys and
 * today's are compared. Each has the files of a data directory in `data/`, perhaps a backup, and in
 * `listed.bin` what the preview listed for them. Every file is compressed with Brotli.
 */
import { createHash } from 'node:crypto'
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { brotliDecompressSync } from 'node:zlib'
import type { KvItem } from '../../../protocol/protocol.ts'
import { temporaryDirectory } from './storage.ts'

export const PREVIEW_FIXTURES = fileURLToPath(new URL('../../fixtures/preview/', import.meta.url))
export const PREVIEW_TOPIC = 'demo'

type Item = Pick<KvItem, 'key' | 'value' | 'revision'>

/** Key in hex, revision, and length and hash of the value. */
export function lineOf({ key, value, revision }: Item): string {
  const hash = createHash('sha256').update(value).digest('hex').slice(0, 12)
  return `${Buffer.from(key).toString('hex')} ${revision} ${value.length} ${hash}`
}

export async function listAll(client: {
  list(prefix: string, options: object): Promise<{ items: readonly Item[]; more: boolean }>
}): Promise<string[]> {
  const lines: string[] = []
  for (let options = {}; ;) {
    const { items, more } = await client.list('', options)
    lines.push(...items.map(lineOf))
    if (!more) return lines
    options = { after: items.at(-1)?.key }
  }
}

/** What the preview itself listed for this fixture. */
export function listedByPreview(name: string): string[] {
  const text = brotliDecompressSync(readFileSync(join(PREVIEW_FIXTURES, name, 'listed.bin')))
  return text.toString().split('\n').filter(Boolean)
}

export function refusal(work: Promise<unknown>): Promise<Error & { readonly code: string }> {
  return work.then(
    () => Promise.reject(new Error('it was not refused')),
    (error) => error,
  )
}

export function filesIn(directory: string): string[] {
  const names = readdirSync(directory, { recursive: true }) as string[]
  return names.filter((name) => statSync(join(directory, name)).isFile()).sort()
}

/** A copy of the fixture's data directory. */
export function previewDirectory(name: string, to = join(temporaryDirectory(), 'data')): string {
  const from = join(PREVIEW_FIXTURES, name, 'data')
  for (const file of filesIn(from)) unpack(join(from, file), join(to, file.replace(/\.bin$/, '')))
  return to
}

/** A copy of the fixture's backup. */
export function previewBackup(name: string): string {
  const path = join(temporaryDirectory(), 'backup.raft')
  unpack(join(PREVIEW_FIXTURES, name, 'backup.bin'), path)
  return path
}

function unpack(from: string, to: string): void {
  mkdirSync(dirname(to), { recursive: true })
  writeFileSync(to, brotliDecompressSync(readFileSync(from)))
}
