// long
/** What must not be on a disk: purged data in a data directory, and secrets in restore points. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { BACKUP_NOTES } from '../../../backup/schedule.ts'
import { BackupLab, filesIn, nodeIn, outputOf } from '../../support/backup-lab.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'
import { eventually } from '../../support/wait.ts'

function filesWith(folder: string, text: string): string[] {
  return filesIn(folder).filter((path) => readFileSync(join(folder, path)).includes(text))
}

test('a restore point has the keys, but neither the secret nor the notes', async () => {
  const chunks = temporaryDirectory()
  const lab = await BackupLab.start({ objectsDir: chunks })
  try {
    await lab.raft('put greeting the-greeting')
    await lab.raft('backup schedule T --cron @yearly')
    await lab.raft('token rotate --yes')
    await lab.raft('points take')
    await lab.raft(`snapshot save ${lab.folder}.snapshot`)
    const [secret = ''] =
      /(?<="secret":")\w{64}/.exec(readFileSync(`${lab.folder}.snapshot`, 'latin1')) ?? []
    assert.is(filesWith(chunks, 'the-greeting').length, 1)
    for (const text of [secret, BACKUP_NOTES.schedule])
      assert.equal(filesWith(chunks, text), [], text)
    await lab.raft('del greeting')
    await lab.raft('undo keys greeting --at 1 --yes')
    assert.is(await (await lab.node.client()).get('greeting'), 'the-greeting')
  } finally {
    await lab.node.stop()
  }
})

test('a purge leaves nothing deleted with any member, also with one that was down', async () => {
  const datas = [1, 2, 3].map(() => temporaryDirectory())
  const first = nodeIn(`${datas[0]}`, { name: 'n1' })
  const peers = [(await first).url]
  const joined = (at: number) => nodeIn(`${datas[at]}`, { name: `n${at + 1}`, expect: 3, peers })
  const nodes = await Promise.all([first, joined(1), joined(2)])
  const raft = (line: string, code = 0) => outputOf(`${line} --data ${datas[0]}`, code)
  try {
    await eventually(
      'three voters',
      () => nodes[0].status().members.filter(({ role }) => role === 'voter').length === 3,
    )
    const db = await nodes[0].client()
    await raft('put kept value')
    await raft('put ERASED-key ERASED-value')
    await raft(`snapshot save ${join(temporaryDirectory(), 'snapshot')}`)
    await raft('del ERASED-key')
    for (const data of datas)
      await eventually('the value', () => filesWith(data, 'ERASED').length > 0)
    await nodes[2].stop()
    const watch = db.watch('kept')
    const event = watch.next()

    assert.match(await raft('snapshot purge --yes', 4), 'Not purged yet: n3.')
    for (const data of datas.slice(0, 2)) assert.equal(filesWith(data, 'ERASED'), [])
    await raft('put kept later')
    assert.is(`${Buffer.from((await event).value.value ?? '')}`, 'later')
    await watch.return(undefined as never)
    nodes[2] = await joined(2)
    await eventually(
      'the purge of n3',
      async () => JSON.stringify(await db.admin('snapshot.purge-pending')) === '{"pending":[]}',
    )
    assert.equal(filesWith(`${datas[2]}`, 'ERASED'), [])

    await nodes[1].stop()
    nodes[1] = await joined(1)
    await eventually('equal states', () => {
      const hashes = nodes.map((node) => JSON.stringify(node.status().stateHash))
      return new Set(hashes).size === 1
    })
  } finally {
    await Promise.all(nodes.map((node) => node.stop()))
  }
})

test.run()
