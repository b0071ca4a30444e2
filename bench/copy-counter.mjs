/**
 * Loaded into a process before its program (`node --import`), for copies.ts. It counts the bytes
 * that JavaScript copies between byte arrays, by call site. Each SIGUSR2 writes the counts into the
 * folder COPIES_DIR, and resets them. It cannot see copies in native code or in the kernel.
 */
import { renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { watchCopies } from '../test/support/watch-copies.mjs'

let counts = {}

watchCopies((bytes, frames) => {
  const site = frames.join('\n')
  counts[site] = (counts[site] ?? 0) + bytes
})

process.on('SIGUSR2', () => {
  const path = join(process.env.COPIES_DIR, `${process.pid}.json`)
  writeFileSync(`${path}.tmp`, JSON.stringify(counts))
  renameSync(`${path}.tmp`, path)
  counts = {}
})
