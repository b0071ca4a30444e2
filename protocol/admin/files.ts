/**
 * The operations on files. A connection's requests run in their order, and it has one transfer at a
 * time: `create`, `write` and `commit`, or `open` and `read`. A transfer ends when the next one
 * begins or the connection closes. In a paged answer, `next` is the value to pass as `after` for
 * the next page.
 */
import { hex } from '../../base/pure/shapes.ts'
import {
  type CheckedPage,
  type EarlierVersion,
  type FileCopies,
  type FileInfo,
  type FileMetadata,
  type FilePage,
  type MaybeStale,
  METADATA_FORMS,
} from '../objects.ts'
import { isMediaType } from '../protocol.ts'
import {
  FLAG,
  list,
  NOTHING,
  object,
  optional,
  orNull,
  TEXT,
  TRUE,
  textThat,
  unchecked,
  WHOLE,
} from './fields.ts'
import { BUCKET, BYTES, KEY_PART, KEYS, PATH, READING, VERSIONS } from './object-fields.ts'
import { ADMIN_WRITE, type Rows } from './row.ts'

const READ = { role: 'read', effect: 'read', command: null } as const
const WRITE = { role: 'write', effect: 'write', command: null } as const
const LOOKUP = { ...PATH, isDetailed: optional(FLAG), ...READING }
const ETAG = textThat('an ETag', ({ length }) => length <= 1024)
const METADATA = object<FileMetadata>(
  {
    mtime: optional(textThat('seconds', (text) => METADATA_FORMS.mtime.test(text))),
    mode: optional(textThat('an octal number', (text) => METADATA_FORMS.mode.test(text))),
  },
  'an object with the strings "mtime" in seconds and "mode" in octal',
)

/** objects/native/file-session.ts runs these operations. */
export const FILE_OPERATIONS = {
  'files.list': {
    ...READ,
    summary: 'one page of the objects under a prefix',
    filesType: 'list',
    args: {
      bucket: BUCKET,
      prefix: KEY_PART,
      delimiter: KEY_PART,
      after: KEY_PART,
      listsVersions: optional(FLAG),
      withMetadata: optional(FLAG),
      ...READING,
    },
    result: unchecked<FilePage>(),
  },
  // With `versions`, an object of another version stays, and the answer lists its key.
  'files.remove': {
    ...WRITE,
    summary: 'delete objects, of which an absent one is no error',
    filesType: 'remove',
    args: { bucket: BUCKET, keys: KEYS, versions: VERSIONS },
    result: orNull(list(TEXT)),
  },
  'files.where': {
    ...READ,
    summary: 'an object, and the members that hold its chunks',
    filesType: 'where',
    args: LOOKUP,
    result: unchecked<FileInfo & FileCopies>(),
  },
  'files.close': {
    ...WRITE,
    summary: 'take the ACL public-read from one object',
    filesType: 'closeObject',
    args: PATH,
    result: NOTHING,
  },
  // With `keepsExisting` the upload fails if the key exists. With
  // `etag` it fails unless the object has that ETag. The answer confirms both.
  'files.create': {
    ...WRITE,
    effect: 'read',
    summary: 'begin an upload, whose size is null if it is not known yet',
    filesType: 'create',
    args: {
      ...PATH,
      size: orNull(BYTES),
      mediaType: textThat('a media type such as text/plain', isMediaType),
      keepsExisting: optional(FLAG),
      etag: optional(ETAG),
      metadata: optional(METADATA),
    },
    result: orNull(object({ keepsExisting: optional(TRUE), etag: optional(TEXT) })),
  },
  'files.write': {
    ...WRITE,
    effect: 'step',
    summary: 'upload the next piece, which is the body of the request',
    filesType: 'write',
    args: {},
    result: NOTHING,
  },
  'files.commit': {
    ...WRITE,
    effect: 'step',
    summary: 'end the upload',
    filesType: 'commit',
    args: { md5: textThat('an MD5 in hex', hex(32)) },
    result: unchecked<FileInfo>(),
  },
  'files.set-metadata': {
    ...WRITE,
    summary: 'change the date and mode of an object that has this ETag',
    filesType: 'setMetadata',
    args: { ...PATH, etag: ETAG, metadata: METADATA },
    result: NOTHING,
  },
  'files.open': {
    ...READ,
    summary: 'begin a download from `start` to before `end`',
    filesType: 'open',
    args: { ...LOOKUP, start: optional(BYTES), end: optional(BYTES), withMetadata: optional(FLAG) },
    result: unchecked<FileInfo & MaybeStale>(),
  },
  'files.read': {
    ...READ,
    effect: 'step',
    summary: 'download the next piece, which is the body of the answer, and is empty at the end',
    filesType: 'read',
    args: {},
    result: NOTHING,
  },
  'files.check': {
    ...READ,
    summary: 'check the copies of one page of a bucket',
    filesType: 'check',
    args: { bucket: BUCKET, after: KEY_PART, listsSingle: optional(FLAG) },
    result: unchecked<CheckedPage>(),
  },
  // The first call finds the newest version of a damaged file that has lost no chunk. A second
  // call, with the `version` from that answer, makes that version the present one, and answers
  // null. Without `saysComplete`, the answer is also null if the newest version is
  // complete.
  'files.salvage': {
    ...ADMIN_WRITE,
    summary: 'find the newest complete version of a damaged file, or of its database',
    command: null,
    filesType: 'salvage',
    args: { ...PATH, version: optional(WHOLE), saysComplete: optional(FLAG) },
    result: unchecked<EarlierVersion | 'complete' | null>(),
  },
  // `owned` counts the empty Durable Objects that stay because the workerd instance that owns them
  // is running. The objects whose folders are in `spared` stay too.
  'files.sweep': {
    ...ADMIN_WRITE,
    summary: "delete the empty Durable Objects in one page of a function's bucket",
    command: null,
    filesType: 'sweep',
    args: { bucket: BUCKET, after: KEY_PART, spared: optional(list(KEY_PART)) },
    result: object({ next: orNull(TEXT), owned: WHOLE }),
  },
  'files.resume-collection': {
    ...ADMIN_WRITE,
    summary: 'let garbage collection run again after a restore or a recovery',
    command: 'files resume-collection',
    filesType: 'resumeCollection',
    hasPlan: true,
    args: {},
    result: NOTHING,
  },
} as const satisfies Rows
