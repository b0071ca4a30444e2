/**
 * An invitation contains the topic, so commands write it into a private file and print the path.
 */
import { spelledTopic } from '../protocol/secure/written-topic.ts'
import type { Disk } from './disk.ts'
import { INVITATION_FILE } from './file-names.ts'

/** Returns the path of the file. */
export function writeInvitation(disk: Disk, folder: string, invitation: string): string {
  const path = `${folder}/${INVITATION_FILE}`
  disk.replace(path, Buffer.from(`${spelledTopic(invitation)}\n`))
  return path
}

/** Keeps the file valid when a restored node is started under another topic. */
export function moveInvitation(disk: Disk, folder: string, topic: string): void {
  const text = new TextDecoder().decode(disk.read(`${folder}/${INVITATION_FILE}`) ?? undefined)
  const [suffix] = /\.[\da-f]{32}(\.i[\da-f]{32})?$/.exec(text.trim()) ?? []
  if (suffix !== undefined) writeInvitation(disk, folder, topic + suffix)
}
