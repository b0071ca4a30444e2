/** The operations of a node itself and of its smaller features, in one group for each. */
import type { EarlierTokens, HostPorts } from '../host-answers.ts'
import { NOTE_CHARS_MAX } from '../notes.ts'
import {
  FLAG,
  list,
  object,
  optional,
  TEXT,
  textThat,
  unchecked,
  WHOLE,
  whole,
  words,
} from './fields.ts'
import { ADMIN_READ, ADMIN_WRITE, type Rows } from './row.ts'

const EMPTY = object({})

/** server/node-admin.ts runs these operations. */
export const NODE_OPERATIONS = {
  token: {
    ...ADMIN_READ,
    summary: 'a client token',
    command: 'token show',
    args: { role: optional(words(['read', 'write', 'admin'])) },
    result: object({
      role: TEXT,
      epoch: WHOLE,
      token: TEXT,
      isStrict: optional(FLAG),
      isEarly: optional(FLAG),
    }),
  },
  flags: {
    ...ADMIN_READ,
    summary: "the names of the node's flags, or with `shared` the flags that a new machine needs",
    command: null,
    args: { shared: optional(FLAG) },
    result: unchecked<string[] | { readonly shared: readonly string[] }>(),
  },
  stop: {
    ...ADMIN_WRITE,
    isLocal: true,
    summary: 'stop this node',
    command: null,
    args: {},
    result: object({ stopping: FLAG }),
  },
} as const satisfies Rows

const NOTE = {
  ...textThat(
    `a text of at most ${NOTE_CHARS_MAX} characters`,
    ({ length }) => length <= NOTE_CHARS_MAX,
  ),
  isSecret: true,
} as const

/** node/local/note-admin.ts runs these operations. */
export const NOTE_OPERATIONS = {
  'notes.get': {
    ...ADMIN_READ,
    summary: "the text of a note, from the node's own copy",
    command: null,
    args: { name: TEXT },
    result: object({ text: TEXT }),
  },
  'notes.set': {
    ...ADMIN_WRITE,
    summary: 'change a note; with `ifText`, only if that is its text',
    command: null,
    args: { name: TEXT, text: NOTE, ifText: optional(NOTE) },
    result: EMPTY,
  },
} as const satisfies Rows

/** node/local/node-purge.ts runs these operations. */
export const PURGE_OPERATIONS = {
  'snapshot.purge': {
    ...ADMIN_WRITE,
    summary: 'begin to remove deleted data from the history, the logs and the snapshots',
    command: 'snapshot purge',
    hasPlan: true,
    args: {},
    result: EMPTY,
  },
  'snapshot.purge-pending': {
    ...ADMIN_READ,
    summary: 'the members that have not finished the purge',
    command: 'snapshot purge',
    args: {},
    result: object({ pending: list(WHOLE) }),
  },
} as const satisfies Rows

/**
 * backup/in-node/node-backups.ts runs these operations. The shape of a schedule depends on the
 * kinds of target, so backup/schedule.ts has it.
 */
export const BACKUP_OPERATIONS = {
  'backup.stored': {
    ...ADMIN_READ,
    summary: 'the stored schedule with its secrets, which a snapshot reveals too',
    command: null,
    args: {},
    result: unchecked<object>(),
  },
  'backup.schedule': {
    ...ADMIN_WRITE,
    summary: 'set the schedule of backups, or end it with null',
    command: null,
    args: { schedule: unchecked<object | null>() },
    result: unchecked<unknown>(),
  },
  'backup.done': {
    ...ADMIN_WRITE,
    summary: 'report a whole backup that a command has made',
    command: null,
    args: {
      atMs: whole('a time in milliseconds'),
      location: optional(TEXT),
      repository: optional(TEXT),
    },
    result: unchecked<unknown>(),
  },
  'backup.verified': {
    ...ADMIN_WRITE,
    summary: 'report how many damaged files a command has found on a target',
    command: null,
    args: { location: TEXT, repository: TEXT, damagedFiles: whole('a number of files') },
    result: unchecked<unknown>(),
  },
} as const satisfies Rows

/**
 * functions/in-node/node-functions.ts runs these operations, mostly for the host beside the node.
 */
export const FUNCTION_OPERATIONS = {
  'functions.ports': {
    ...ADMIN_READ,
    summary: 'open the loopback ports for workerd',
    command: null,
    args: {},
    result: unchecked<HostPorts>(),
  },
  'functions.earlier-tokens': {
    ...ADMIN_READ,
    summary: 'the admin tokens that have signed functions before the present one',
    command: null,
    args: {},
    result: unchecked<EarlierTokens>(),
  },
  // The node ignores a report that it cannot read, because the host may be of a later version.
  'functions.report': {
    ...ADMIN_WRITE,
    isLocal: true,
    summary: 'take the HostReport, which the host repeats every few seconds',
    command: null,
    args: { problem: unchecked<string | null>() },
    result: unchecked<Pick<HostPorts, 'folder'>>(),
  },
  'functions.log': {
    ...ADMIN_READ,
    summary: "the lines of a function's log that are on the node's own disk",
    command: null,
    args: {
      name: textThat("a function's name", (name) => /^[\w-]{1,64}$/.test(name)),
      sinceMs: optional(whole('a time in milliseconds', Number.MIN_SAFE_INTEGER)),
    },
    result: list(object({ at: TEXT, text: TEXT })),
  },
} as const satisfies Rows
