/**
 * The flags that `start` and `service install` remember for each data directory, in one file per
 * user. Without them, a bare `start` would turn the public DHT on again, and a bare `service
 * install` would turn apps off.
 *
 * `join` stores its flags in the data directory instead, because many `join` processes may start at
 * the same moment. Only `start --as-before` uses those, because scripts run a plain `start` after
 * `join` to get S3 and apps.
 */
import { join } from 'node:path'
import { decodeJsonObject, encodeJson } from '../../base/json.ts'
import { APPLICATION_FOLDER } from '../../directory/directory.ts'
import { storedLaunch } from '../../directory/launch-file.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { type GivenOptions, JOIN_FLAGS } from '../../options/config.ts'
import { pastable } from '../../options/data-flag.ts'
import { CommandError, UsageError } from '../command.ts'
import { wordsOf } from '../service/kept.ts'

const FILE = 'start-flags.json'
/** These flags are not remembered. They apply to one run, or only while the cluster is formed. */
const PASSING = ['log', 'log-level', 'expect', 'founders']

/** `start` turns these on, and `join` does not. */
export const SERVED = ['s3', 'functions']

function storedIn(root: string): Record<string, unknown> {
  const path = join(root, APPLICATION_FOLDER, FILE)
  let bytes: Uint8Array | null = null
  try {
    bytes = nodeDisk.read(path)
  } catch {
    // An unreadable file is ignored, because with --data a node needs no usable home folder.
  }
  const stored = bytes === null ? {} : decodeJsonObject(bytes)
  if (stored !== null) return stored
  throw new CommandError(
    'bad-file',
    `${path} is damaged, and had the flags of the last start`,
    `Delete it, and give those flags again, such as --dht or --listen: rm ${pastable(path)}`,
  )
}

/**
 * Returns the remembered flags of the directory `data`, except those that `--without` names. If
 * `data` is null, as after the directory was lost, it returns the flags of the latest start.
 */
export function keptFlags(
  root: string,
  data: string | null,
  without: string | null,
  ofJoin?: readonly string[],
): GivenOptions {
  const dropped = without?.split(',').map((one) => one.trim().replace(/^--/, '')) ?? []
  const unknown = dropped.find((one) => !JOIN_FLAGS.some(({ flag }) => flag === one))
  if (unknown !== undefined)
    throw new UsageError(`--without must name flags of start, but "${unknown}" is none`)
  const stored = storedIn(root)
  const words = data === null ? Object.values(stored).at(-1) : (ofJoin ?? stored[data])
  return new Map(
    (Array.isArray(words) ? words : []).flatMap((word) => {
      const [, flag, text = 'true'] = /^--([^=]+)(?:=(.*))?$/s.exec(word) ?? []
      if (flag === undefined || dropped.includes(flag)) return []
      return [[flag, { text, origin: `--${flag} of the last start` }] as const]
    }),
  )
}

/** Whether `start` knows the flags of this directory's node. */
export function hasKeptFlags(root: string, data: string): boolean {
  try {
    return Object.hasOwn(storedIn(root), data)
  } catch {
    // `start` itself reports a damaged file.
    return false
  }
}

export function rememberedWords(given: GivenOptions): string[] {
  return wordsOf(new Map([...given].filter(([flag]) => !PASSING.includes(flag))))
}

/** Returns the flags with which `start` runs the same node as this `join`. */
export function flagsForStart(given: GivenOptions): string[] {
  const off = SERVED.filter((flag) => !given.has(flag)).map((flag) => `--${flag}=false`)
  return [...rememberedWords(given), ...off]
}

/**
 * Returns the flags that `join` has stored in the data directory. Returns undefined if that `join`
 * was run by the unit of `service install`, which remembers its flags itself.
 */
export function flagsOfJoin(data: string): readonly string[] | undefined {
  const { launch, flags } = storedLaunch(nodeDisk, data) ?? {}
  return launch?.by.endsWith('-service') && launch.name === undefined ? undefined : flags
}

export function keepFlags(root: string, data: string, given: GivenOptions): void {
  const words = rememberedWords(given)
  const { [data]: _, ...others } = storedIn(root)
  nodeDisk.makeDirectory(join(root, APPLICATION_FOLDER))
  nodeDisk.replace(join(root, APPLICATION_FOLDER, FILE), encodeJson({ ...others, [data]: words }))
}
