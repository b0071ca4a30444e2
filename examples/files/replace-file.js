/** Writes a file so that a failure or a power cut leaves the old content or the new one, whole. */
import { open, rename, rm } from 'node:fs/promises'
import { dirname } from 'node:path'

/**
 * @param {{ path: string, temporary: string, mode?: number }} names `temporary` is unique, and in
 * the same folder.
 * @param {(file: import('node:fs/promises').FileHandle) => Promise<void>} fill
 */
export async function replaceFile({ path, temporary, mode }, fill) {
  const file = await open(temporary, 'wx', mode)
  try {
    try {
      await fill(file)
      await file.sync()
    } finally {
      await file.close()
    }
    await rename(temporary, path)
  } catch (error) {
    await rm(temporary, { force: true })
    throw error
  }
  // Without this, a power cut could take the name back.
  const folder = await open(dirname(path), 'r')
  await folder.sync().finally(() => folder.close())
}
