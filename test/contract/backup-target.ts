/** What every kind of target for backups must do. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Target } from '../../backup/target.ts'
import { CONFIG_FILE } from '../../protocol/backup-files.ts'

export interface TargetLab {
  readonly target: Target
  /** Whether a removal frees no room. */
  readonly isVersioned?: boolean
  /** Makes the target unusable, as an unmounted disk or revoked keys do. */
  readonly withdraw: () => unknown
}

const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'done',
    ({ code }) => code,
  )

/** `open` returns an empty target each time. */
export function targetContract(name: string, open: () => Promise<TargetLab>) {
  const tests = suite(`a target of backups: ${name}`)
  const it = (what: string, check: (lab: TargetLab) => Promise<void>) =>
    tests(what, async () => {
      const lab = await open()
      assert.equal(
        [await lab.target.read(CONFIG_FILE), await lab.target.list('')],
        [null, new Map()],
      )
      await lab.target.write(CONFIG_FILE, [Buffer.from('{}')])
      await check(lab)
    })

  it('reads what was written last', async ({ target }) => {
    for (const size of [2 * 1024 * 1024 + 32, 1, 0]) {
      const bytes = Buffer.alloc(size, 'a\r\n\xff\0', 'latin1')
      await target.write('chunks/ab/c', [bytes.subarray(0, 7), bytes.subarray(7)])
      assert.ok((await target.read('chunks/ab/c'))?.equals(bytes), `${size} bytes`)
    }
    assert.is(await target.read('chunks/ab/d'), null)
  })

  it('lists all files below a folder with their sizes, and no others', async ({ target }) => {
    const sizes = new Map(Array.from({ length: 45 }, (_, at) => [`chunks/0${at % 3}/${at}`, at]))
    for (const [path, size] of sizes) await target.write(path, [Buffer.alloc(size)])
    await target.write('chunks-beside/a', [])
    assert.equal(await target.list('chunks/'), sizes)
  })

  it('shows a file whole or not at all', async ({ target }) => {
    const versions = ['a', 'b', 'c'].map((letter) => Buffer.alloc(300_000, letter))
    await Promise.all(
      versions.map(async (bytes) => {
        const [, seen] = await Promise.all([
          target.write('states/a', [bytes.subarray(0, 9), bytes.subarray(9)]),
          target.read('states/a'),
        ])
        assert.ok(seen === null || versions.some((one) => one.equals(seen)))
      }),
    )
    assert.equal(await target.list('states/'), new Map([['states/a', 300_000]]))
  })

  it('removes a file, also twice, and says whether that frees room', async ({
    target,
    isVersioned,
  }) => {
    await target.write('backups/a', [Buffer.from('a')])
    assert.is.not(await codeOf(target.remove('backups/a', AbortSignal.abort())), 'done')
    assert.is(`${await target.read('backups/a')}`, 'a')
    assert.is(await target.remove('backups/a'), !isVersioned)
    await target.remove('backups/a')
    assert.equal([await target.read('backups/a'), await target.list('backups/')], [null, new Map()])
  })

  it('fails when it is withdrawn, and does not seem empty', async ({ target, withdraw }) => {
    await target.write('chunks/a', [])
    await withdraw()
    const calls = [
      target.read('chunks/a'),
      target.list('chunks/'),
      target.write('chunks/b', []),
      target.remove('chunks/a'),
    ]
    assert.equal(await Promise.all(calls.map(codeOf)), ['io', 'io', 'io', 'io'])
  })
  return tests
}
