// timeout: 900 s
// long
/**
 * Provokes each finding of disks and recovery on a cluster without default settings, and pastes its
 * remedy into a shell. The finding must end, and settings, keys and files must be as before. All
 * three nodes belong to one user, so a command that does not name its node fails.
 */
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Finding } from '../../../diagnosis/diagnosis.ts'
import type { FindingKind } from '../../../diagnosis/kinds.ts'
import { Operator, printed } from '../../stage/operator.ts'
import { canMount, removeAll, smallDisk } from '../../support/process/disk-cluster.ts'
import { eventually, http, type Running } from '../../support/process/harness.ts'
import { writeFiles } from '../../support/project-files.ts'

const NAMES = ['attic', 'cellar', 'shed']
/** The operator sits at this node, which is never at fault. */
const HERE = 'attic/our data'
const SETTINGS = {
  'max-state': '1MiB',
  'replace-after': '3h',
  'repair-after': '2h',
  'history-size': '64KiB',
}

class Site extends Operator {
  readonly #nodes = new Map<string, Running>()

  async found(): Promise<this> {
    await this.run('raft-p2p topic > topic && head -c 300000 /dev/urandom > film')
    for (const name of NAMES) {
      for (const disk of [name, `${name}-chunks`]) smallDisk(300e6, join(this.home, disk))
      const own = { name, data: `${name}/our data`, 'objects-dir': `${name}-chunks` }
      writeFiles(this.home, { [`${name}.json`]: { ...SETTINGS, ...own } })
      await this.start(name)
    }
    await this.healthy(HERE, 3)
    await this.run('raft-p2p invite > invitation && mv invitation topic && raft-p2p put k v')
    await this.run(
      'raft-p2p layout set attic cellar --zone house --capacity 200MB && raft-p2p layout set shed --zone garden',
    )
    await this.run('raft-p2p bucket create films && raft-p2p files put film films/one')
    await this.run(
      `raft-p2p backup schedule vault --key-file key --cron '7 4 * * *' --keep 30d:3650d --rate 9MB --data '${HERE}'`,
    )
    await this.until(HERE, ({ backup }) => backup?.ageMs != null)
    return this
  }

  async start(name: string, topic = '--topic-file topic'): Promise<void> {
    this.#nodes.set(name, await this.join(`raft-p2p join --config ${name}.json ${topic}`))
  }

  async stop(...names: string[]): Promise<void> {
    for (const name of names) await this.#nodes.get(name)?.stop()
  }

  async finding(kind: FindingKind, words = '', at = HERE): Promise<Finding> {
    const fits = (one: Finding): boolean => one.kind === kind && JSON.stringify(one).includes(words)
    return (await this.until(at, ({ findings }) => findings.some(fits))).findings.find(
      fits,
    ) as Finding
  }

  /** Waits for the finding, and pastes those of its commands that have `words`. */
  async follow(kind: FindingKind, words = '', at = HERE): Promise<string> {
    const commands = (await this.finding(kind, words, at)).steps.flatMap(({ command }) =>
      command?.includes(words) ? command : [],
    )
    assert.ok(commands.length > 0, `${kind} has no command`)
    // Without a terminal, --yes stands for the answer that lets `rejoin` stop the node.
    return this.run(commands.join(' && ').replaceAll(' rejoin ', ' rejoin --yes '))
  }

  /** Replaces the member of a node that has entered anew. */
  async replace(): Promise<void> {
    await this.until(
      HERE,
      ({ members, reports }) =>
        members.length === 4 &&
        reports?.some((one) => one.memberId === members[3]?.memberId && one.appliedIndex > 0),
    )
    await this.follow('disk-lost')
  }

  /** Follows `no-quorum` to a new cluster on attic. Returns once the others may be archived. */
  async recover(words: string): Promise<Finding> {
    const finding = await this.finding('no-quorum', words)
    const command = `${finding.steps.find((one) => one.command?.includes('recover'))?.command}`
    await this.stop(...NAMES)
    await this.run(`${command} ${printed(await this.run(`! ${command}`), '--confirm ')}`)
    await this.start('attic')
    return finding
  }

  async resume(): Promise<void> {
    await this.until(
      HERE,
      ({ objects, quorum }) => quorum.alive === 3 && objects?.fewestCopies === 3,
    )
    await this.follow('collection-held')
    await this.follow('backup-failed', '--take-over')
  }

  /** Waits until no finding is left, and returns all that a remedy must not change. */
  async facts(): Promise<Record<string, unknown>> {
    const { members, zones, objects, backup } = await this.healthy(HERE, 3)
    const layout = members.map(({ name, role, memberId }) => [
      name,
      role,
      zones?.find((one) => one.memberIds.includes(memberId))?.name,
      objects?.disks.find((one) => one.memberId === memberId)?.capacityBytes,
    ])
    const config = JSON.parse(await this.run('raft-p2p config --json'))
    return {
      ...config.settings,
      layout: layout.sort(),
      backup: [backup?.target, backup?.cron, backup?.keep, backup?.bytesPerSecond],
      data: await this.run('raft-p2p get k && raft-p2p files get films/one - | cksum'),
    }
  }
}

/** A row returns the facts that its remedy is meant to change. */
const ROWS: Record<string, (site: Site) => Promise<unknown>> = {
  async 'disk-low'(site) {
    await site.run('head -c 240000000 /dev/zero > shed/other')
    assert.match(await site.follow('disk-low'), /\/shed$/m)
    await site.run('rm shed/other')
  },

  async 'disk-full'(site) {
    await site.run('! cat /dev/zero > shed/other')
    // The log has room in its segments, and meets the full disk when it needs the next one.
    const url = `${(await site.until(HERE, () => true)).members.find(({ name }) => name === 'attic')?.url}`
    const headers = { authorization: `Bearer ${await site.run('raft-p2p token')}` }
    const request = { method: 'PUT', headers, body: 'x'.repeat(300_000) }
    const put = () => http(url.replace(/^ws/, 'http'), '/v1/kv/big', request)
    for (let count = 0; count < 150; count++)
      await eventually('a write', async () => (await put()).status === 200)
    await site.run('raft-p2p del big')
    assert.match(await site.follow('disk-full'), /100% .*\/shed$/m)
    await site.run('rm shed/other')
  },

  async 'objects-disk-full'(site) {
    await site.run('! cat /dev/zero > shed-chunks/other')
    await site.finding('objects-disk-full', 'Enlarge the disk')
    await site.run('rm shed-chunks/other')
  },

  async 'objects-disk-failed'(site) {
    await site.run('rm -r shed-chunks/*')
    await site.follow('objects-disk-failed')
  },

  async 'objects-unreadable'(site) {
    await site.stop(...NAMES)
    await site.run('find *-chunks -size +200k -delete')
    for (const name of NAMES) await site.start(name)
    await site.follow('objects-unreadable', 'refill')
  },

  async 'objects-state-full'(site) {
    // The files leave room for keys, because the finding `quota` covers a wholly full state.
    await site.run('raft-p2p config set max-state=4MiB && mkdir small')
    await site.run('for n in $(seq 38); do head -c 16000 film > small/$n; done')
    await site.run('raft-p2p files put small films/small && raft-p2p config set max-state=1MiB')
    await site.run('! raft-p2p files put film films/two && raft-p2p put k v')
    await site.follow('objects-state-full')
    await site.run('raft-p2p files put film films/two')
    return { maxStateBytes: 2 * 2 ** 20 }
  },

  async 'disk-lost'(site) {
    await site.stop('shed')
    await site.run('rm -r shed/*')
    await site.start('shed')
    await site.replace()
    await site.follow('objects-disk-failed')
  },

  async 'restored-copy'(site) {
    await site.run('raft-p2p leader transfer attic', null)
    await site.stop('shed')
    await site.run("cp -a 'shed/our data/wal' old-wal")
    await site.start('shed')
    await site.run("raft-p2p put later 1 && raft-p2p get later --data 'shed/our data'")
    await site.stop('shed')
    await site.run("rm -r 'shed/our data/wal' && mv old-wal 'shed/our data/wal'")
    await site.start('shed')
    await site.follow('restored-copy', 'rejoin')
    await site.start('shed')
    await site.replace()
  },

  async 'refused-copy'(site) {
    await site.stop('shed')
    await site.run("cp -a 'shed/our data' copy")
    await site.start('shed')
    await site.healthy(HERE, 3)
    await site.join('raft-p2p join --topic-file topic --data copy')
    // Before its first report the copy does not name its directory, but never the original.
    assert.match(`${(await site.finding('refused-copy', '', 'copy')).steps[0]?.command}`, '--data')
    await site.follow('refused-copy', 'rejoin shed --data', 'copy')
  },

  async 'no-quorum with missing machines, and collection-held'(site) {
    await site.stop('cellar', 'shed')
    await site.recover('recover')
    for (const name of ['cellar', 'shed'])
      await site.start(
        name,
        printed(await site.run(`raft-p2p rejoin ${name} --config ${name}.json`), '--topic-file '),
      )
    await site.resume()
  },

  async 'no-quorum with lost disks'(site) {
    await site.stop('cellar', 'shed')
    await site.run('rm -r cellar/* shed/* cellar-chunks/* shed-chunks/*')
    for (const name of ['cellar', 'shed']) await site.start(name)
    for (const { command } of (await site.recover('have lost their data')).steps)
      if (command?.includes('rejoin')) await site.run(command)
    for (const name of ['cellar', 'shed']) await site.start(name)
    await site.resume()
  },
}

/** A row that passes hands its cluster on. */
let handed: Site | null = null
const onDisks = canMount() ? test : test.skip
test.after(removeAll)

for (const [name, play] of Object.entries(ROWS)) {
  onDisks(name, async () => {
    const site: Site = handed ?? (await removeAll().then<Site>(() => new Site().found()))
    handed = null
    const before = await site.facts()
    assert.is(before.replaceAfterMs, 3 * 3_600_000)
    const changed = (await play(site)) ?? {}
    assert.equal(await site.facts(), { ...before, ...changed })
    handed = site
  })
}

test.run()
