/**
 * Searches what a deploy publishes for the tokens of its cluster (rule 68). Within other text, only
 * a comparison tells such a token from any other 43 characters.
 */

import { join, relative } from 'node:path'
import { UsageError } from '../../base/command-error.ts'
import { callAdmin } from '../../client/admin/call.ts'
import { contentsOf } from '../build/project/file-contents.ts'
import { IGNORE_FILE, IgnoreList } from '../build/project/ignore-list.ts'
import type { Plan } from '../build/project/plan.ts'
import type { Code } from '../build/project/project.ts'
import { isProgram, USER_TOKEN } from '../build/project/secret-files.ts'
import type { Access } from '../host/access.ts'

interface Published {
  readonly path: string
  readonly bytes: () => Uint8Array
  /** Whether the file may hold a token of this role. */
  readonly mayHold: (role: string, isProgram: boolean) => boolean
}

/** Returns warnings about the tokens that a file may hold. Throws UsageError for the others. */
export async function checkTokens(access: Access, plan: Plan, code: Code): Promise<string[]> {
  const files = [...assetsOf(plan), ...filesOfServer(plan, code)]
  if (files.length === 0) return []
  const read = await callAdmin(access.client, 'token', { role: 'read' })
  const tokens = Object.entries({
    admin: access.adminToken,
    write: access.writeToken,
    read: read.token,
  })
  const warnings: string[] = []
  for (const { path, bytes, mayHold } of files) {
    for (const content of contentsOf(Buffer.from(bytes()), path)) {
      const [role] = tokens.find(([, token]) => content.text.includes(token)) ?? []
      if (role !== undefined && !mayHold(role, isProgram(content))) {
        throw new UsageError(
          `${path} would be published, but holds the ${role} token of this cluster`,
          `Remove the token, or list the file in ${IGNORE_FILE}`,
        )
      }
      if (role !== undefined || USER_TOKEN.test(content.text))
        warnings.push(
          `${path} is deployed with ${role ? `the ${role}` : "a user's"} token, which all its readers can use`,
        )
    }
  }
  return warnings
}

/** A page needs a token to call the cluster, but never that of an administrator. */
function assetsOf({ assetFiles, config }: Plan): Published[] {
  if (assetFiles === null || !config?.assets) return []
  const { directory } = config.assets
  const list = new IgnoreList(directory, () => {})
  const blobs = new Map(assetFiles.blobs.map((blob) => [blob.hash, blob]))
  return Object.entries(assetFiles.manifest.files).map(([name, { hash }]) => ({
    path: relative('', join(directory, name)),
    bytes: () => blobs.get(hash)?.bytes() ?? new Uint8Array(0),
    mayHold: (role, isProgram) => role !== 'admin' && (isProgram || list.names(name.slice(1))),
  }))
}

/** Only the program decides which of its files it serves, and it may need a token itself. */
function filesOfServer({ server }: Plan, { source }: Code): Published[] {
  const modules = server === undefined ? [] : (source.workerd?.modules ?? [])
  return modules
    .filter(({ type }) => type === 'data')
    .map(({ name, content }) => ({
      path: name,
      bytes: () => Buffer.from(content, 'base64'),
      mayHold: (role, isProgram) => role !== 'admin' || isProgram || /\.[cm]?tsx?$/.test(name),
    }))
}
