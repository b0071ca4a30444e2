/**
 * Searches what a deploy publishes for the secrets of its own cluster (rule 68). Only comparing
 * with the real values tells a token from any other 43 characters, or an S3 key from a sample.
 */

import { join, relative } from 'node:path'
import { UsageError } from '../../base/command-error.ts'
import { inParallel } from '../../base/in-parallel.ts'
import { callAdmin } from '../../client/admin/call.ts'
import { type Access, tokenOf } from '../../hosting/access.ts'
import { RaftError } from '../../protocol/errors.ts'
import { type Content, contentsOf } from '../build/project/file-contents.ts'
import { IGNORE_FILE, IgnoreList } from '../build/project/ignore-list.ts'
import type { Plan } from '../build/project/plan.ts'
import type { Code } from '../build/project/project.ts'
import {
  isProgram,
  lookalikeIn,
  mentionsS3Keys,
  secretIn,
  USER_TOKEN,
} from '../build/project/secret-files.ts'
import { PROJECT_MODULES } from '../workerd/server-program.ts'

interface Published {
  /** Its key among the assets or the modules. */
  readonly key: string
  readonly path: string
  readonly bytes: () => Uint8Array
  /** Whether a line of .assetsignore asks for it by name. */
  readonly isRequested: boolean
  /** Whether a pattern asks for it. That suffices for a token, because a bundle's name changes. */
  readonly isMatched?: () => boolean
  /** Whether any visitor can get it. A server's own files may have the keys that it needs. */
  readonly isServed: boolean
  /** Whether the file may hold a token of this role. */
  readonly mayHold: (role: string, isProgram: boolean) => boolean
}

interface Searched {
  readonly plan: Plan
  readonly code: Code
  readonly warnings: readonly string[]
}

const PARALLEL_CALLS = 8
const DERIVED_S3_SECRET = /(?<![\da-f])[\da-f]{40}(?![\da-f])/g

/**
 * Leaves out each file that looks like a secret and really holds one of this cluster, and each
 * asset with a token, unless it is requested. Any other file with a token gets a warning if
 * `mayHold` allows it, and otherwise throws UsageError.
 */
export async function withoutOwnSecrets(access: Access, plan: Plan, code: Code): Promise<Searched> {
  const files = [...assetsOf(plan), ...filesOfServer(plan, code)]
  if (files.length === 0) return { plan, code, warnings: [] }
  const tokens = Object.entries({
    admin: access.adminToken,
    write: await tokenOf(access.client, 'write'),
    read: await tokenOf(access.client, 'read'),
  })
  const { clusterId } = await access.client.status()
  // An admin token from before a rotation may still be accepted, or open the secrets of apps.
  const rotated = await callAdmin(access.client, 'functions.earlier-tokens', {}).catch(
    noneIfRefused,
  )
  const earlier = [...(rotated?.trusted ?? []), ...(rotated?.retired ?? [])]
  let asked: Promise<Set<string>> | undefined
  const s3Secrets = (): Promise<Set<string>> => (asked ??= s3SecretsOf(access))
  const ownSecretIn = async (contents: readonly Content[]): Promise<string | undefined> => {
    const has = (secret: string): boolean => contents.some(({ text }) => text.includes(secret))
    if (tokens.some(([, token]) => has(token)) || earlier.some(has)) return 'a token'
    if (has(`.${clusterId}`)) return 'an invitation'
    if (!contents.some(({ text }) => mentionsS3Keys(text))) return undefined
    return [...(await s3Secrets())].some(has) ? 'S3 keys' : undefined
  }
  // An S3 secret that a user chose may be a common word, so it counts only beside other S3
  // settings. A derived one counts wherever it appears.
  const hasDerivedSecret = async (contents: readonly Content[]): Promise<boolean> => {
    for (const { text } of contents)
      for (const [digits] of text.matchAll(DERIVED_S3_SECRET))
        if ((await s3Secrets()).has(digits)) return true
    return false
  }
  const roleIn = ({ text }: Content): string | undefined =>
    earlier.some((one) => text.includes(one))
      ? 'admin'
      : tokens.find(([, token]) => text.includes(token))?.[0]
  const tokenIn = (content: Content): string | undefined => {
    const role = roleIn(content)
    if (role !== undefined) return `the ${role} token`
    return USER_TOKEN.test(content.text) ? "a user's token" : undefined
  }
  const warnings: string[] = []
  const left = new Set<string>()
  for (const { key, path, bytes, isRequested, isMatched, isServed, mayHold } of files) {
    const contents = contentsOf(Buffer.from(bytes()), path)
    const found = await ownSecretIn(contents)
    const isLookalike = (): boolean =>
      contents.some((one) => secretIn(one)?.certainty === 'unlikely')
    const hasS3Keys = isServed && (await hasDerivedSecret(contents))
    const anyToken = isServed ? contents.map(tokenIn).find(Boolean) : undefined
    const token = anyToken === undefined || isMatched?.() ? undefined : anyToken
    const what = hasS3Keys ? 'S3 keys' : found && isLookalike() ? found : undefined
    const reason = what === undefined ? token : `${what} of this cluster`
    if (reason !== undefined && !isRequested) {
      warnings.push(`left out, unless ${IGNORE_FILE} has a line !NAME: ${path} (${reason})`)
      left.add(key)
      continue
    }
    if (what === 'S3 keys')
      warnings.push(
        `${path} is deployed with S3 keys of this cluster, which all its readers can use`,
      )
    for (const content of contents) {
      const role = roleIn(content)
      if (role !== undefined && !mayHold(role, isProgram(content))) {
        throw new UsageError(
          `${path} would be published, but holds the ${role} token of this cluster`,
          `Remove the token, or list the file in ${IGNORE_FILE}`,
        )
      }
      const held = tokenIn(content)
      if (held !== undefined)
        warnings.push(`${path} is deployed with ${held}, which all its readers can use`)
    }
  }
  return { plan: planWithout(plan, left), code: codeWithout(code, left), warnings }
}

/** A revoked user has no keys. */
function noneIfRefused(error: unknown): null {
  if (error instanceof RaftError && error.code === 'bad-request') return null
  throw error
}

async function s3SecretsOf({ client }: Access): Promise<Set<string>> {
  const listed = await callAdmin(client, 'users.list', {}).catch(noneIfRefused)
  const secrets = new Set<string>()
  await inParallel(listed?.users ?? [], PARALLEL_CALLS, async ({ name }) => {
    const keys = await callAdmin(client, 'buckets.credentials', { user: name }).catch(noneIfRefused)
    if (keys !== null) secrets.add(keys.secretKey)
  })
  return secrets
}

/** Lists the assets. A page may need a token to call the cluster, but never the admin token. */
function assetsOf({ assetFiles, config }: Plan): Published[] {
  if (assetFiles === null || !config?.assets) return []
  const { directory } = config.assets
  const list = new IgnoreList(directory, () => {})
  const blobs = new Map(assetFiles.blobs.map((blob) => [blob.hash, blob]))
  return Object.entries(assetFiles.manifest.files).map(([key, { hash }]) => {
    const isRequested = list.names(key.slice(1))
    return {
      key,
      path: relative('', join(directory, key)),
      bytes: () => blobs.get(hash)?.bytes() ?? new Uint8Array(0),
      isRequested,
      isMatched: () => list.singlesOut(key.slice(1)),
      isServed: true,
      mayHold: (role) => role !== 'admin',
    }
  })
}

/**
 * Lists a server's files. They are not public, because the program decides which it serves, and it
 * may need a token itself.
 */
function filesOfServer({ server, job }: Plan, { source }: Code): Published[] {
  if (server === undefined || job === null || source.workerd === undefined) return []
  const list = new IgnoreList(job.options.root, () => {})
  return source.workerd.modules
    .filter(({ type }) => type === 'data')
    .map(({ name, content }) => ({
      key: name,
      path: name,
      bytes: () => Buffer.from(content, 'base64'),
      isRequested: list.names(relative(PROJECT_MODULES, name)),
      isServed: false,
      mayHold: (role, isProgram) => role !== 'admin' || isProgram || /\.[cm]?tsx?$/.test(name),
    }))
}

function planWithout(plan: Plan, keys: ReadonlySet<string>): Plan {
  if (plan.assetFiles === null || keys.size === 0) return plan
  const { manifest, blobs } = plan.assetFiles
  const kept = Object.entries(manifest.files).filter(([key]) => !keys.has(key))
  const hashes = new Set(kept.map(([, { hash }]) => hash))
  const assetFiles = {
    ...plan.assetFiles,
    manifest: { ...manifest, files: Object.fromEntries(kept) },
    blobs: blobs.filter(({ hash }) => hashes.has(hash)),
  }
  return { ...plan, assetFiles }
}

function codeWithout(code: Code, keys: ReadonlySet<string>): Code {
  const { workerd } = code.source
  if (workerd === undefined) return code
  const modules = workerd.modules.filter(({ name }) => !keys.has(name))
  const warnings = code.warnings.filter(
    (one) => !keys.has(join(PROJECT_MODULES, `${lookalikeIn(one)}`)),
  )
  return { ...code, warnings, source: { ...code.source, workerd: { ...workerd, modules } } }
}
