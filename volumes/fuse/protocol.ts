/**
 * The parts of the kernel's FUSE protocol that a volume uses, in version 7.31.
 * test/unit/volumes/fuse-header.test.ts compares the numbers with `linux/fuse.h`.
 */

export const OPCODES = {
  LOOKUP: 1,
  FORGET: 2,
  GETATTR: 3,
  SETATTR: 4,
  READLINK: 5,
  SYMLINK: 6,
  MKNOD: 8,
  MKDIR: 9,
  UNLINK: 10,
  RMDIR: 11,
  RENAME: 12,
  LINK: 13,
  READ: 15,
  WRITE: 16,
  STATFS: 17,
  FSYNC: 20,
  INIT: 26,
  OPENDIR: 27,
  READDIR: 28,
  RELEASEDIR: 29,
  FSYNCDIR: 30,
  INTERRUPT: 36,
  BATCH_FORGET: 42,
  RENAME2: 45,
  LSEEK: 46,
} as const

export const INIT_FLAGS = { ASYNC_READ: 1, BIG_WRITES: 1 << 5, MAX_PAGES: 1 << 22 } as const

export const FATTR = {
  MODE: 1,
  UID: 2,
  GID: 4,
  SIZE: 8,
  ATIME: 16,
  MTIME: 32,
  ATIME_NOW: 128,
  MTIME_NOW: 256,
} as const

/** The size of each `struct fuse_NAME`, and the offset and width of the fields that are used. */
export const STRUCTS = {
  in_header: [40, { opcode: [4, 4], unique: [8, 8], nodeid: [16, 8], uid: [24, 4], gid: [28, 4] }],
  out_header: [16, { len: [0, 4], error: [4, 4], unique: [8, 8] }],
  init_in: [64, { max_readahead: [8, 4] }],
  init_out: [
    64,
    {
      major: [0, 4],
      minor: [4, 4],
      max_readahead: [8, 4],
      flags: [12, 4],
      max_write: [20, 4],
      time_gran: [24, 4],
      max_pages: [28, 2],
    },
  ],
  attr: [
    88,
    {
      ino: [0, 8],
      size: [8, 8],
      blocks: [16, 8],
      atime: [24, 8],
      mtime: [32, 8],
      ctime: [40, 8],
      atimensec: [48, 4],
      mtimensec: [52, 4],
      ctimensec: [56, 4],
      mode: [60, 4],
      nlink: [64, 4],
      uid: [68, 4],
      gid: [72, 4],
      blksize: [80, 4],
    },
  ],
  entry_out: [128, { nodeid: [0, 8], entry_valid: [16, 8], attr_valid: [24, 8] }],
  attr_out: [104, { attr_valid: [0, 8] }],
  forget_in: [8, { nlookup: [0, 8] }],
  batch_forget_in: [8, { count: [0, 4] }],
  forget_one: [16, { nodeid: [0, 8], nlookup: [8, 8] }],
  setattr_in: [
    88,
    {
      valid: [0, 4],
      size: [16, 8],
      atime: [32, 8],
      mtime: [40, 8],
      atimensec: [56, 4],
      mtimensec: [60, 4],
      mode: [68, 4],
      uid: [76, 4],
      gid: [80, 4],
    },
  ],
  mknod_in: [16, { mode: [0, 4] }],
  mkdir_in: [8, { mode: [0, 4] }],
  rename_in: [8, { newdir: [0, 8] }],
  rename2_in: [16, { newdir: [0, 8], flags: [8, 4] }],
  link_in: [8, { oldnodeid: [0, 8] }],
  read_in: [40, { fh: [0, 8], offset: [8, 8], size: [16, 4] }],
  write_in: [40, { offset: [8, 8], size: [16, 4] }],
  write_out: [8, { size: [0, 4] }],
  lseek_in: [24, { offset: [8, 8], whence: [16, 4] }],
  lseek_out: [8, { offset: [0, 8] }],
  open_out: [16, { fh: [0, 8] }],
  release_in: [24, { fh: [0, 8] }],
  dirent: [24, { ino: [0, 8], off: [8, 8], namelen: [16, 4], type: [20, 4] }],
  kstatfs: [
    80,
    {
      blocks: [0, 8],
      bfree: [8, 8],
      bavail: [16, 8],
      files: [24, 8],
      ffree: [32, 8],
      bsize: [40, 4],
      namelen: [44, 4],
      frsize: [48, 4],
    },
  ],
} as const

type Struct = keyof typeof STRUCTS
export type Fields<Name extends Struct> = Record<keyof (typeof STRUCTS)[Name][1], number>
type Layout = Readonly<Record<string, readonly [offset: number, width: number]>>

export const sizeOf = (name: Struct): number => STRUCTS[name][0]

/** Fields of 8 bytes are signed, as times need. Those beyond 2 ** 53 lose precision. */
export function unpack<Name extends Struct>(name: Name, bytes: Buffer, at = 0): Fields<Name> {
  const layout: Layout = STRUCTS[name][1]
  const fields: Record<string, number> = {}
  for (const field in layout) {
    const [offset, width] = layout[field] as Layout[string]
    fields[field] =
      width === 8 ? Number(bytes.readBigInt64LE(at + offset)) : bytes.readUIntLE(at + offset, width)
  }
  return fields as Fields<Name>
}

/** `tail` goes to the end of the struct, where `entry_out` and `attr_out` have their `attr`. */
export function pack<Name extends Struct>(name: Name, fields: Fields<Name>, tail?: Buffer): Buffer {
  const layout: Layout = STRUCTS[name][1]
  const bytes = Buffer.allocUnsafe(sizeOf(name)).fill(0)
  for (const [field, value] of Object.entries<number>(fields)) {
    const [offset, width] = layout[field] as Layout[string]
    if (width === 8) bytes.writeBigInt64LE(BigInt.asIntN(64, BigInt(value)), offset)
    else bytes.writeUIntLE(value >>> 0, offset, width)
  }
  tail?.copy(bytes, bytes.length - tail.length)
  return bytes
}
