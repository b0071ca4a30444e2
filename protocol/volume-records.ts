/**
 * The keys and files of a volume (docs/internals/volumes.md). `run` writes them, and the nodes and
 * commands read them. Older programs may use the same prefixes, so a name alone proves nothing.
 */
import { decodeJson } from '../base/json.ts'
import {
  type Checked,
  flag,
  hex,
  integer,
  listOf,
  objectOf,
  optional,
  text,
} from '../base/pure/shapes.ts'
import type { VolumeStatus } from './status.ts'
import { volumeKeyOf } from './volumes.ts'

export const MACHINE_CHARS_MAX = 255
export const PROBLEM_CHARS_MAX = 300

export const PATTERNS_MAX = { count: 200, chars: 200 }
const PORTS = listOf(integer(1, 65_535), 1000)

const isSettings = objectOf({
  local: listOf(text(PATTERNS_MAX.chars), PATTERNS_MAX.count),
  /** The ports on which every machine listens. */
  ports: PORTS,
  fsync: (value): value is 'cluster' | 'local' => value === 'cluster' || value === 'local',
  /** Set if the volume holds the data of a project, and no `run` may use it. */
  isProject: optional(flag),
})
/** The flags of `run` that must be the same on all machines. */
export type VolumeSettings = Checked<typeof isSettings>

const isBase = objectOf({
  format: integer(1),
  /** It is random, and tells this volume from an earlier one of the same name. */
  volumeId: text(64),
  /** An undo begins a new log, under other keys. The first log has no generation. */
  generation: optional(integer(0)),
  /** The base holds the batches up to this one. */
  sequence: integer(0),
  /** The file of the manifest, and its size. */
  file: text(100),
  bytes: integer(0),
  /** The size of the volume's files in the base. */
  sizeBytes: optional(integer(0)),
  /** How much of a disk they take, which leaves out their holes. */
  diskBytes: optional(integer(0)),
  /** A base of 0.7.0 has none. The next primary adds its own. */
  settings: optional(isSettings),
})
/** The value of the key `base`. The volume exists from the moment that this key does. */
export type BaseRecord = Checked<typeof isBase>

const isPrimary = objectOf({
  machine: text(MACHINE_CHARS_MAX),
  /** The id of the `run`. It is absent while a command such as `undo volume` holds the volume. */
  runner: optional(text(64)),
  /** The node through which the primary takes connections, and the ports of its `--port`. */
  nodeKey: optional(hex(64)),
  ports: optional(PORTS),
  /** How long the program may take to stop. */
  stopMs: optional(integer(0)),
})
/** The value of the key `primary`. `term` is the revision at which the key was created. */
export type PrimaryRecord = Checked<typeof isPrimary> & { readonly term: number }

const isRunner = objectOf({
  machine: text(MACHINE_CHARS_MAX),
  sizeBytes: optional(integer(0)),
  diskBytes: optional(integer(0)),
  behindMs: integer(0),
  /** Why the machine's copy is not current, and why the program has last failed there. */
  problem: optional(text(PROBLEM_CHARS_MAX)),
  failure: optional(text(PROBLEM_CHARS_MAX)),
  /** An entry that another process has made in the folder, outside the volume. */
  stray: optional(text(PROBLEM_CHARS_MAX)),
  /** Why the machine cannot run the program, and so is no replica. */
  unfit: optional(text(PROBLEM_CHARS_MAX)),
  /** How much the machine's disk lacks for a copy, without which it is no replica. */
  lackBytes: optional(integer(1)),
  /** Why the machine cannot listen on a port of the project. */
  unserved: optional(text(PROBLEM_CHARS_MAX)),
  /** The revision of the key `stopped`, once the primary has obeyed it. */
  stoppedAt: optional(integer(0)),
})
/** What each `run` says about itself, in a key with its own lease. */
export type RunnerRecord = Checked<typeof isRunner>

export interface StoredKey {
  readonly key: Uint8Array
  readonly value: Uint8Array
  readonly createRevision: number
}

const textOf = (bytes: Uint8Array): string => new TextDecoder().decode(bytes)

export function decodeBase(value: Uint8Array): BaseRecord | null {
  const base = decodeJson(value)
  return isBase(base) ? base : null
}

export function primaryOf({ value, createRevision }: StoredKey): PrimaryRecord | null {
  const primary = decodeJson(value)
  return isPrimary(primary) ? { ...primary, term: createRevision } : null
}

/** Returns the name of the volume whose base or log this is, or null. */
export function volumeOfItem({ key, value }: Pick<StoredKey, 'key' | 'value'>): string | null {
  const { name = null, role } = volumeKeyOf(key) ?? {}
  return role === 'log' || (role === 'base' && decodeBase(value) !== null) ? name : null
}

/** Finds the volumes among keys that come in their order, in which a base precedes its log. */
export class VolumeFinder {
  readonly names = new Set<string>()

  /** Like `volumeOfItem`, but a log counts only if its base has come. */
  take(item: Pick<StoredKey, 'key' | 'value'>): string | null {
    const name = volumeOfItem(item)
    if (name !== null && volumeKeyOf(item.key)?.role === 'base') this.names.add(name)
    return name !== null && this.names.has(name) ? name : null
  }
}

/** Returns what the `run`s say, by their ids. `items` are the keys under `runners`. */
export function runnersOf(items: Iterable<StoredKey>): Map<string, RunnerRecord> {
  const runners = new Map<string, RunnerRecord>()
  for (const { key, value } of items) {
    const runner = decodeJson(value)
    if (isRunner(runner)) runners.set(`${textOf(key).split('/').at(-1)}`, isRunner.pick(runner))
  }
  return runners
}

export function volumeStatusOf(
  given: Pick<VolumeStatus, 'name' | 'storedBytes' | 'isProject' | 'isLeftOver' | 'isStopped'>,
  primary: PrimaryRecord | null,
  runners: ReadonlyMap<string, RunnerRecord>,
): VolumeStatus {
  const own = runners.get(primary?.runner ?? '')
  const replicas = [...runners.values()].filter(
    (one) => one !== own && one.unfit === undefined && one.lackBytes === undefined,
  )
  const cramped = [...runners.values()].flatMap(({ machine, lackBytes }) =>
    lackBytes === undefined ? [] : { machine, lackBytes },
  )
  const reasonsOf = (field: 'unfit' | 'unserved'): { machine: string; reason: string }[] =>
    [...runners.values()].flatMap(({ machine, [field]: reason }) =>
      reason === undefined ? [] : { machine, reason },
    )
  const unfit = reasonsOf('unfit')
  const unserved = reasonsOf('unserved')
  const sizeBytes = [own, ...replicas].find((one) => one?.sizeBytes !== undefined)?.sizeBytes
  const strays = [...runners.values()].flatMap(({ machine, stray }) =>
    stray === undefined ? [] : { machine, path: stray },
  )
  return {
    ...given,
    sizeBytes: sizeBytes ?? null,
    primary: primary?.runner === undefined ? null : primary.machine,
    ports: primary?.ports ?? [],
    replicas: replicas
      .map(({ machine, behindMs, problem }) => ({ machine, behindMs, ...(problem && { problem }) }))
      .sort((a, b) => (a.machine < b.machine ? -1 : 1)),
    failures: [...runners.values()].flatMap(({ machine, failure }) =>
      failure === undefined ? [] : { machine, failure },
    ),
    ...(strays.length > 0 && { strays }),
    ...(unfit.length > 0 && { unfit }),
    ...(cramped.length > 0 && { cramped }),
    ...(unserved.length > 0 && { unserved }),
  }
}
