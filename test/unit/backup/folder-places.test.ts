/** Rule 67: `status` counts only a backup that would outlast the loss that it describes. */
import { mkdtempSync, rmSync, statSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { outlookOf } from '../../../diagnosis/outlook.ts'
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
    const [file, data] = [`${lab.folder}.snapshot`, temporaryDirectory()]
    await lab.raft(`snapshot save ${file}`)
    await node.stop()
    for (const one of [lab.folder, `${lab.folder}-later`]) rmSync(one, { recursive: true })
    await outputOf(`snapshot restore ${file} --data ${data}`)
    node = await nodeIn(data)
    assert.match(loss(), 'all data is gone: the backup is on a machine that was removed')
  } finally {
    await node.stop()
  }
})

test.run()
