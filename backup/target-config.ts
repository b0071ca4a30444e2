/**
 * The configuration of a target. It is stored twice, because nothing can be read without its salt.
 */
import { CommandError } from '../base/command-error.ts'
import { decodeJson } from '../base/json.ts'
import { type Checked, flag, hex, integer, isObject, objectOf, text } from '../base/pure/shapes.ts'
import { CONFIG_FILE, CONFIG_FILES } from '../protocol/backup-files.ts'
import { damageIn, readFrom } from './damage.ts'
import { masterKeyOf, unseal } from './sealing.ts'
import type { Target } from './target.ts'

/** A target has format 1 until it gets a backup whose snapshot is stored as segments. */
export const FORMAT = { first: 1, segmented: 2 }

/**
 * `owner` is the cluster's id, sealed (sealing.ts) and in base64. Unsealing it verifies the key.
 */
const isConfig = objectOf({
  format: integer(1),
  isEncrypted: flag,
  salt: hex(32),
  owner: text(200),
})
export type Config = Checked<typeof isConfig>

export interface OpenedConfig {
  readonly config: Config
  readonly master: Buffer | null
  /** The content of the file that was used. */
  readonly bytes: Buffer
  /** The name of the other file, if that is missing or has another content. */
  readonly differing: string | null
}

export function ownerIn({ owner }: Config, master: Buffer | null): string | undefined {
  return unseal(master, CONFIG_FILE, Buffer.from(owner, 'base64'))?.toString()
}

/** Returns a function that derives the master key once for each salt, or null without a key. */
export function masterKeys(key: string | null): ((salt: string) => Promise<Buffer>) | null {
  const known = new Map<string, Promise<Buffer>>()
  if (key === null) return null
  return (salt) => known.getOrInsertComputed(salt, () => masterKeyOf(key, salt))
}

/** Whether the target was prepared for backups. */
export async function hasConfig(target: Target): Promise<boolean> {
  for (const path of CONFIG_FILES) if (await readFrom(target, path).catch(damageIn)) return true
  return false
}

/** Uses the first of the two files that the key opens. Returns null if the target has neither. */
export async function openConfig(
  location: string,
  target: Target,
  masterOf: ReturnType<typeof masterKeys>,
): Promise<OpenedConfig | null> {
  const failures: CommandError[] = []
  const files: (Buffer | null)[] = []
  for (const path of CONFIG_FILES) {
    const bytes = await readFrom(target, path).catch((error) => void failures.push(damageIn(error)))
    files.push(bytes ?? null)
  }
  const [first, second] = files.map((bytes) => bytes && decodeJson(bytes))
  // A version that raises the format writes the second file first. So an unknown format in only the
  // first file is damage, and not the work of a newer version.
  const isFlipped = isConfig(first) && isConfig(second) && second.format <= FORMAT.segmented
  for (const [at, bytes] of files.entries()) {
    if (bytes === null) continue
    const config = at === 0 ? first : second
    if (isObject(config) && Number(config.format) > FORMAT.segmented) {
      if (isFlipped) continue
      throw new CommandError(
        'unsupported',
        `${location} has backups of format ${config.format}, but this version reads up to ${FORMAT.segmented}`,
        'Use the version of raft-p2p that wrote them',
      )
    }
    if (!isConfig(config)) continue
    const master = masterOf && config.isEncrypted ? await masterOf(config.salt) : null
    if (config.isEncrypted === (masterOf !== null) && ownerIn(config, master) !== undefined)
      return {
        config,
        master,
        bytes,
        differing: files[1 - at]?.equals(bytes) ? null : `${CONFIG_FILES[1 - at]}`,
      }
    failures.push(wrongKey(location, config, masterOf !== null))
  }
  if (failures[0]) throw failures[0]
  if (files.every((bytes) => bytes === null)) return null
  throw new CommandError(
    'bad-file',
    `${CONFIG_FILE} in ${location} is damaged, and so is its copy`,
    'Put either file back from an earlier version of the target',
  )
}

function wrongKey(location: string, { isEncrypted }: Config, hasKey: boolean): CommandError {
  if (isEncrypted && hasKey)
    return new CommandError(
      'bad-request',
      `the key does not open the backups in ${location}`,
      'Name the key file that was used at first',
    )
  if (!isEncrypted && !hasKey)
    return new CommandError(
      'bad-file',
      `${CONFIG_FILE} in ${location} is damaged, and so is its copy`,
    )
  return new CommandError(
    'bad-request',
    isEncrypted
      ? `the backups in ${location} are encrypted, so --key-file is required`
      : `the backups in ${location} are not encrypted, so --no-encryption is required in place of a key`,
  )
}
