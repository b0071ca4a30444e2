/**
 * Writes the *parts* of an export, such as a file or a database (part.ts), and then its manifest.
 * Each part gets a line in a journal. A resumed export skips the parts that the journal lists as
 * complete, if their files still have the listed hashes. A lost line only costs a second download,
 * so the journal is not synced.
 */

import { isUtf8 } from 'node:buffer'
import { appendFileSync, createReadStream, statSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { CommandError } from '../../base/command-error.ts'
import { decodeJson } from '../../base/json.ts'
import { flag, hex, integer, listOf, objectOf } from '../../base/pure/shapes.ts'
import { applyMetadata } from '../../client/files/local-metadata.ts'
import type { ExportProblem } from '../calls/types.ts'
import { isTargetFailure } from '../damage.ts'
import { type Content, type ExportFolder, UNFINISHED } from './folder.ts'
import { flawOf, Names, type Place } from './names.ts'
import type { Part } from './part.ts'

const JOURNAL_FILE = `${UNFINISHED}/journal`
const MANIFEST_FILE = 'manifest.json'
const SUMS_FILE = 'SHA256SUMS'

type Entry = Place & { readonly size: number; readonly sha256: string }

const isPath = (value: unknown): value is string =>
  typeof value === 'string' && flawOf(value) === null
const isLine = objectOf({
  /** The path that `Names` has assigned to the part. */
  part: isPath,
  isWhole: flag,
  entries: listOf(objectOf({ path: isPath, size: integer(0), sha256: hex(64) }), Infinity),
})

export class PartWriter {
  readonly names = new Names()
  readonly counts = { files: 0, bytes: 0, renamed: 0 }
  readonly problems: ExportProblem[] = []
  readonly #folder: ExportFolder
  /**
   * The manifest's entries are collected in this file, and not in memory, because there may be
   * millions.
   */
  readonly #entriesFile: string
  readonly #earlier = new Map<string, { isWhole: boolean; entries: readonly Entry[] }>()

  constructor(folder: ExportFolder) {
    this.#folder = folder
    this.#entriesFile = folder.scratchPath()
  }

  /**
   * Reads the journal of an earlier run, and rewrites it. Appending to the old file would be
   * unsafe, because its last line may be torn, or it may be a hard link.
   */
  async open(): Promise<void> {
    const folder = this.#folder
    const file = folder.fileAt(JOURNAL_FILE)
    const earlier = this.#earlier
    async function* intact(): AsyncGenerator<string> {
      for await (const json of file === null ? [] : linesOf(file)) {
        const line = decodeJson(Buffer.from(json))
        if (!isLine(line)) continue
        earlier.set(line.part, line)
        yield `${json}\n`
      }
    }
    await folder.write(JOURNAL_FILE, intact())
    for (const path of [SUMS_FILE, MANIFEST_FILE]) folder.remove(path)
  }

  /**
   * Writes one part. Its name is claimed before the first await, so concurrent calls claim names in
   * the order of the calls.
   */
  async write(part: Part, advance: (bytes: number) => void): Promise<void> {
    const { name, size, facts } = part
    const isFolder = size === 0 && name.endsWith('/') && flawOf(name.slice(0, -1)) === null
    if (isFolder && this.#folder.makeFolder(name.slice(0, -1))) return
    const place = this.names.claim(name)
    let left = size
    const counting = (bytes: number): void => {
      left -= bytes
      advance(bytes)
    }
    for (const entry of (await this.#kept(place)) ?? (await this.#make(part, place, counting))) {
      appendFileSync(this.#entriesFile, lineOf({ ...entry, ...facts }))
      this.counts.files++
      this.counts.bytes += entry.size
      if (entry.renamed) this.counts.renamed++
    }
    advance(left)
  }

  /**
   * Writes the manifest. SHA256SUMS is written only if the export is complete, so that an
   * incomplete one cannot pass `sha256sum -c`.
   */
  async finish(head: object): Promise<void> {
    const { problems } = this
    const file = this.#entriesFile
    async function* manifest(): AsyncGenerator<string> {
      const start = JSON.stringify({ ...head, isWhole: problems.length === 0, problems }, null, 2)
      yield `${start.slice(0, -2)},\n  "files": [`
      let comma = ''
      for await (const line of linesOf(file)) {
        yield `${comma}\n    ${line}`
        comma = ','
      }
      yield '\n  ]\n}\n'
    }
    async function* sums(ofManifest: string): AsyncGenerator<string> {
      yield `${ofManifest}  ${MANIFEST_FILE}\n`
      for await (const line of linesOf(file)) {
        const { sha256, path } = decodeJson(Buffer.from(line)) as Entry
        yield `${sha256}  ${path}\n`
      }
    }
    await this.#folder.sync()
    const { sha256 } = await this.#folder.write(MANIFEST_FILE, manifest())
    if (problems.length === 0) await this.#folder.write(SUMS_FILE, sums(sha256))
    await this.#folder.sync()
  }

  /**
   * Returns the files that an earlier run has written for a part, if they are complete and
   * unchanged. Otherwise it removes them and returns null.
   */
  async #kept(place: Place): Promise<readonly Entry[] | null> {
    const { entries = [], isWhole = false } = this.#earlier.get(place.path) ?? {}
    this.#earlier.delete(place.path)
    let isKept = isWhole
    for (const { path, sha256 } of entries) isKept &&= (await this.#folder.hashOf(path)) === sha256
    if (isKept) return entries
    for (const { path } of entries) this.#folder.remove(path)
    return null
  }

  async #make(part: Part, own: Place, advance: (bytes: number) => void): Promise<Entry[]> {
    const folder = this.#folder
    const entries: Entry[] = []
    const put = async (content: Content, name = part.name): Promise<void> => {
      const draft = await folder.draft(content)
      // Ignore a failure. Some network shares refuse to set a time, and the manifest has it too.
      await date(draft.file, part).catch(() => {})
      let place = name === part.name ? own : this.names.claim(name)
      if (!(await folder.place(draft, place.path))) {
        place = this.names.aside(name, 'this file system refuses it, or has another file there')
        if (!(await folder.place(draft, place.path)))
          throw new CommandError('unwritable', `${place.path} cannot be made in ${folder.root}`)
      }
      entries.push({ ...place, size: draft.size, sha256: draft.sha256 })
    }
    const putFolder = async (from: string, files: readonly Buffer[]): Promise<void> => {
      folder.placeFolder(from, own.path)
      for (const file of files) {
        // A file whose name SHA256SUMS cannot hold is exported under that name, but is not listed.
        const path = `${own.path}/${file}`
        if (!isUtf8(file) || flawOf(path) !== null) continue
        const { size } = statSync(join(folder.root, path))
        entries.push({ path, size, sha256: `${await folder.hashOf(path)}` })
      }
    }
    let isWhole = true
    try {
      await part.write({ put, putFolder, advance, scratchPath: () => folder.scratchPath() })
    } catch (error) {
      const { code, message } = error as CommandError
      // EFBIG is for a file above the limit of its file system, such as 4 GiB on FAT.
      if (!['bad-file', 'io', 'EFBIG'].includes(code) || isTargetFailure(error)) throw error
      this.problems.push({ name: part.name, problem: message })
      isWhole = false
    }
    appendFileSync(join(folder.root, JOURNAL_FILE), lineOf({ part: own.path, isWhole, entries }))
    return entries
  }
}

/**
 * Returns one line of JSON. U+2028 and U+2029 are escaped, because some versions of readline treat
 * them as line ends.
 */
function lineOf(value: object): string {
  return `${JSON.stringify(value).replaceAll('\u2028', '\\u2028').replaceAll('\u2029', '\\u2029')}\n`
}

function linesOf(file: string): AsyncIterable<string> {
  return createInterface({ input: createReadStream(file) })
}

async function date(file: string, { facts, metadata = {} }: Part): Promise<void> {
  if (facts?.modifiedMs === undefined) return
  const handle = await open(file)
  try {
    applyMetadata(handle.fd, { metadata, modifiedMs: facts.modifiedMs })
  } finally {
    await handle.close()
  }
}
