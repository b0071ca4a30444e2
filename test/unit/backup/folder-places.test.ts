/** Rule 67: `status` counts only a backup that would outlast the loss that it describes. */
import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { NodeBackups } from '../../../backup/in-node/node-backups.ts'
import { outlookOf } from '../../../diagnosis/outlook.ts'
import { CONFIG_FILES } from '../../../protocol/backup-files.ts'
import { BackupLab, nodeIn, outputOf } from '../../support/backup-lab.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'
import { eventually } from '../../support/wait.ts'

test('a folder on the data disk never counts, nor one on a machine that is no member any more', async () => {
  const lab = await BackupLab.start()
  let { node } = lab
  const loss = (): string => `${outlookOf(node.status(), 0).loss}`
  try {
    await lab.raft('backup init T')
    await lab.raft('backup run T')
    await eventually('a backup by hand', () => loss().endsWith('the backup is on the same disk.'))

    await lab.raft(`backup schedule ${lab.folder}-later --no-encryption`)
    await eventually('a scheduled backup', () => node.status().backup?.ageMs != null)
    await eventually('an earlier folder', () => loss().endsWith('the backup is on the same disk.'))
    await lab.raft('backup schedule off')
    assert.match(loss(), 'all data is gone')

    if (
      statSync('/dev/shm', { throwIfNoEntry: false }) &&
      statSync('/dev/shm').dev !== statSync(lab.data).dev
    ) {
      const apart = mkdtempSync('/dev/shm/backups-')
      for (const action of ['init', 'run'])
        await lab.raft(`backup ${action} ${apart} --no-encryption`)
      rmSync(apart, { recursive: true })
      assert.match(loss(), 'is left, provided that its folder survives')
    }

    // The restored cluster has another member, whose machine has none of the folders.
    const file = `${lab.folder}.snapshot`
    const data = temporaryDirectory()
    await lab.raft(`snapshot save ${file}`)
    await node.stop()
    for (const one of [lab.folder, `${lab.folder}-later`]) rmSync(one, { recursive: true })
    await outputOf(`snapshot restore ${file} --data ${data}`)
    node = await nodeIn(data)
    assert.match(loss(), 'all data is gone: the backup is on a machine that was removed', loss())
  } finally {
    await node.stop()
  }
})

test('the place of a backup by hand is noted before its command ends, also during a tick', async () => {
  const directory = temporaryDirectory()
  const location = temporaryDirectory()
  writeFileSync(`${location}/${CONFIG_FILES[0]}`, '{}')
  const notes: Record<string, string> = {}
  const runtime = {
    notes,
    clusterId: 'one',
    readiness: () => ({ ready: true }),
    replica: { committed: { configuration: { members: [{ memberId: 1 }] } } },
    setNote: async ({ name, text }: Record<'name' | 'text', string>) => {
      notes[name] = text
      void backups.tick()
    },
  }
  const backups = new NodeBackups({ runtime, directory, memberId: () => 1 } as never)
  await backups.operations['backup.done']({ atMs: Date.now(), location } as never)
  assert.is(backups.status().backup?.others?.[0]?.isBesideData, true)
})

test.run()
