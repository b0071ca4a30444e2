/**
 * The topics that a data directory had before its present one. After a restore under a new topic,
 * only these open the secrets of functions. The node deletes the file once it has used them.
 */
import { decodeJson, encodeJson } from '../base/json.ts'
import { listOf, text } from '../base/pure/shapes.ts'
import type { HostDisk } from './disk.ts'

/** An entry with this prefix is no topic, but an admin token from a backup. */
export const FORMER_TOKEN = 'admin token '
const FILE = 'former-topics.json'
const isTopics = listOf(text(1024), Number.POSITIVE_INFINITY)

export function formerTopics(disk: HostDisk, directory: string): readonly string[] {
  const bytes = disk.read(`${directory}/${FILE}`)
  const topics = bytes && decodeJson(bytes)
  return isTopics(topics) ? topics : []
}

export function setFormerTopics(
  disk: HostDisk,
  directory: string,
  topics: readonly string[],
): void {
  if (topics.length === 0) disk.remove(`${directory}/${FILE}`)
  else disk.replace(`${directory}/${FILE}`, encodeJson([...new Set(topics)]))
}
