/** The numbers of our FUSE protocol are those of the kernel's header. */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { FATTR, INIT_FLAGS, OPCODES, STRUCTS } from '../../../volumes/fuse/protocol.ts'

const canCompile = existsSync('/usr/include/linux/fuse.h') && !spawnSync('cc', ['--version']).error
if (!canCompile) console.log('SKIP there is no C compiler with linux/fuse.h')
const compiled = canCompile ? test : test.skip

compiled('the compiler confirms each opcode, flag, size and offset', () => {
  const claims = [
    ...Object.entries({ ...OPCODES, ...INIT_FLAGS }).map(
      ([name, value]) => `FUSE_${name} == ${value}`,
    ),
    ...Object.entries(FATTR).map(([name, value]) => `FATTR_${name} == ${value}`),
    ...Object.entries(STRUCTS).flatMap(([name, [size, fields]]) => [
      // This struct has grown, and only its first fields are read.
      `sizeof(struct fuse_${name}) ${name === 'init_in' ? '<=' : '=='} ${size}`,
      ...Object.entries<readonly number[]>(fields).flatMap(([field, [offset, width]]) => [
        `offsetof(struct fuse_${name}, ${field}) == ${offset}`,
        `sizeof(((struct fuse_${name} *)0)->${field}) == ${width}`,
      ]),
    ]),
  ]
  const lines = claims.map((claim) => `_Static_assert(${claim}, "${claim}");`)
  const input = ['#include <stddef.h>', '#include <linux/fuse.h>', ...lines].join('\n')
  const { status, stderr } = spawnSync('cc', ['-fsyntax-only', '-xc', '-'], { input })
  assert.is(status, 0, `${stderr}`)
})

test.run()
