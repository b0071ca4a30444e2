// timeout: 600 s
// long
/**
 * A year of backups on a simulated wall clock. The node and the commands are production code in
 * this process. The operator repeats commands with fewer flags, while the target fills up, is
 * unmounted, changes bytes or fails in the middle of a command, and the clock jumps.
 */
import { mkdirSync, readdirSync, readFileSync, renameSync, rmdirSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { NodeBackups } from '../../../backup/in-node/node-backups.ts'
import { copiesOf, PATHS, Repository } from '../../../backup/repository.ts'
import { objectsIn } from '../../../backup/state-reader.ts'
import { FolderTarget } from '../../../backup/targets/folder.ts'
import { CommandError, type Io } from '../../../cli/command.ts'
import { parseCommandLine } from '../../../cli/program.ts'
import { TABLE } from '../../../cli/table.ts'
import { chunksOfExtent } from '../../../node/state/catalog/records.ts'
import { Dice } from '../../../node/testing/dice.ts'
import { createNode } from '../../../server/node.ts'
import { SEED } from '../../support/seed.ts'
import { temporaryDirectory } from '../../support/storage/storage.ts'
import { eventually } from '../../support/wait.ts'

const DAY_MS = 86_400_000
/** Each is longer than the default in some way: the days of a period, and how many are kept. */
const RETENTIONS = {
  '1d:3d,1mo:10y': [
    [1, 3],
    [30, 121],
  ],
  '1w:4w,2mo:1y': [
    [7, 4],
    [60, 6],
  ],
} as const
type Keep = keyof typeof RETENTIONS

interface Made {
  readonly name: string
  readonly day: number
  readonly skewDays: number
  readonly contents: Record<string, string>
}

const dice = new Dice(SEED)
const world = {
  ...{ day: 21_000, skewDays: 0, keep: '1d:3d,1mo:10y' as Keep, contents: {} as Made['contents'] },
  ...{ folder: join(temporaryDirectory(), 'disk'), data: temporaryDirectory() },
  /** So many more changes of the target succeed. */
  ...{ changesLeft: Infinity, isFull: false },
}
let made: Made[] = []
const broken: string[] = []
const seen = new Set<string>()
Date.now = () => Math.round((world.day + world.skewDays + 0.5) * DAY_MS + performance.now())

/** Each period that a wrong clock has made up may cost the oldest real one. */
function isPromised(backup: Made): boolean {
  const later = made.slice(made.indexOf(backup) + 1)
  return RETENTIONS[world.keep].some(([days, count]) => {
    const periodOf = (one: Made) => Math.floor((one.day + one.skewDays) / days)
    const isReplaced = later.some((one) => periodOf(one) === periodOf(backup))
    return !isReplaced && new Set(later.map(periodOf)).size < count
  })
}

function change(isWrite: boolean): void {
  const fault = isWrite && world.isFull ? 'disk-full' : world.changesLeft-- <= 0 && 'io'
  if (!fault) return
  seen.add(`${fault} in a ${isWrite ? 'write' : 'removal'}`)
  throw new CommandError(fault, 'injected')
}

const { write, remove } = FolderTarget.prototype
FolderTarget.prototype.write = async function (path, parts) {
  change(true)
  await write.call(this, path, parts)
  if (path.startsWith('backups/'))
    made.push({ ...world, name: basename(path), contents: { ...world.contents } })
}
FolderTarget.prototype.remove = async function (path, signal) {
  change(false)
  const backup = made.find(({ name }) => PATHS.manifest(name) === path)
  if (backup && isPromised(backup))
    broken.push(`${world.keep} promises ${path} on day ${world.day}`)
  made = made.filter((one) => one !== backup)
  return remove.call(this, path, signal)
}

/** The schedule runs only when the test lets it, so that a seed always plays the same year. */
let backups: NodeBackups | undefined
const { tick } = NodeBackups.prototype
NodeBackups.prototype.tick = async function () {
  backups = this
}

async function scheduled(): Promise<void> {
  await eventually('the schedule', () => backups)
  // A node skips a tick while it has committed entries to apply, as it may on a busy machine. A run
  // that has been made, or has failed, is not due again.
  for (let left = 3; left > 0; left--) {
    await tick.call(backups)
    await sleep(1)
  }
}

/** Only an injected fault, or an unmounted disk, may fail a command. */
async function raft(line: string): Promise<void> {
  const stream = { write: (_: string, done?: () => void) => done?.() }
  const io = { stdin: {}, stdout: stream, stderr: stream, env: {} } as unknown as Io
  const words = `${line.replace(' T', ` ${world.folder} --no-encryption`)} --data ${world.data}`
  const { spec, invocation } = await parseCommandLine(words.split(' '), io)
  const code = await (await spec.load(TABLE))(invocation).catch((error) => {
    if (!/injected|not mounted/.test(`${error.message} ${error.hint}`)) throw error
  })
  assert.not.ok(code, line)
}

async function start() {
  const options = { topic: 'a year of backups', expect: 1, listen: '127.0.0.1:0', data: world.data }
  const node = await createNode(
    { ...options, dht: 'off', lan: false, local: false },
    { log: false },
  )
  await node.ready()
  return node
}

async function live(): Promise<void> {
  const path = `films/${dice.below(4)}`
  const file = `${world.folder}.upload`
  if (path in world.contents && dice.below(3) === 0) {
    delete world.contents[path]
    return raft(`files rm ${path}`)
  }
  world.contents[path] = dice.hex(8).repeat(dice.pick([1, 2500]))
  writeFileSync(file, world.contents[path])
  await raft(`files put ${file} ${path}`)
}

async function checkAll(): Promise<void> {
  assert.equal(broken, [])
  const repository = await Repository.open({ location: world.folder, key: null })
  assert.equal(
    await repository.names(),
    made.map(({ name }) => name),
  )
  for (const { name, contents } of made) {
    const found: Made['contents'] = {}
    for await (const [path, { inline, extents }] of objectsIn(
      repository.stateOf(await repository.backup(name)),
    )) {
      const chunks = extents
        .flatMap(chunksOfExtent)
        .map((one) => repository.read(PATHS.chunk(one.name)))
      found[path] = `${Buffer.concat([inline, ...(await Promise.all(chunks))])}`
    }
    assert.equal(found, contents, name)
  }
}

const anyCommand = () =>
  raft(
    `backup ${dice.pick(['run', 'prune', 'prune T', 'schedule', 'schedule T', 'schedule T --take-over', 'init T'])}`,
  )

async function during(fault: Partial<typeof world>, work: () => Promise<void>): Promise<void> {
  const before = Object.entries(world).filter(([name]) => name in fault)
  Object.assign(world, fault)
  await work().then(scheduled)
  Object.assign(world, Object.fromEntries(before))
}

const EVENTS: Record<string, () => Promise<void>> = {
  'a repeated command': anyCommand,
  'an interrupted command': () => during({ changesLeft: dice.below(7) }, anyCommand),
  async 'an interrupted prune'() {
    for (const _ of [1, 2]) await raft('backup run')
    await during({ changesLeft: dice.below(3) }, () => raft('backup prune'))
  },
  'a full disk': () => during({ isFull: true }, anyCommand),
  async 'a wrong clock'() {
    const skewDays = dice.pick([8, -8, 3650, -20_000])
    for (let left = dice.between(1, 3); left > 0; left--)
      await during({ skewDays }, anyCommand).then(scheduled)
  },
  async 'an unmounted disk'() {
    renameSync(world.folder, `${world.folder}.away`)
    mkdirSync(world.folder)
    await anyCommand().then(scheduled)
    rmdirSync(world.folder)
    renameSync(`${world.folder}.away`, world.folder)
  },
  async 'a pause, and another path'() {
    await raft('backup schedule off')
    const folder = join(temporaryDirectory(), 'disk')
    renameSync(world.folder, folder)
    world.folder = folder
    for (const action of ['prune', 'schedule']) await raft(`backup ${action} T`)
  },
  'another retention'() {
    world.keep = dice.pick(Object.keys(RETENTIONS) as Keep[])
    return raft(`backup schedule --keep ${world.keep}`)
  },
  async 'a damaged segment and index'() {
    await raft('backup run')
    const repository = await Repository.open({ location: world.folder, key: null })
    const newest = await repository.backup(`${made.at(-1)?.name}`)
    const segments = await repository.segmentsOf(newest)
    // The middle of the ballast never changes, so every backup shares it.
    const { id = '' } = segments[segments.length >> 1] ?? {}
    for (const path of [PATHS.segment(id), dice.pick(copiesOf(PATHS.index(newest.name)))])
      writeFileSync(join(world.folder, path), 'damaged', { flag: 'r+' })
  },
  async 'changed bytes'() {
    await raft('backup run')
    for (const path of readdirSync(world.folder, { recursive: true }) as string[]) {
      const text = /^chunks.*-/.test(path) ? readFileSync(join(world.folder, path), 'latin1') : ''
      if (!Object.values(world.contents).includes(text.slice(0, -32))) continue
      writeFileSync(join(world.folder, path), `!${text.slice(1)}`, 'latin1')
      seen.add('a changed chunk')
    }
  },
}

test('each backup that the retention promises restores whole, through a year', async () => {
  let node = await start()
  try {
    await raft('bucket create films')
    await raft(`put ballast ${dice.hex(500_000)}`)
    await raft(`backup schedule T --keep ${world.keep} --cron @daily --rate 90MB`)
    const events: (() => Promise<void>)[] = []
    for (const endDay = world.day + 365; world.day < endDay; world.day += dice.between(1, 7)) {
      await live()
      await scheduled()
      const shown = JSON.stringify(node.status().backup)
      assert.is(made.at(-1)?.day, world.day, `the schedule must have backed up today: ${shown}`)
      world.day++
      if (events.length === 0) events.push(...dice.shuffle(Object.values(EVENTS)))
      await events.pop()?.()
      await scheduled()
      await checkAll()
    }
    assert.equal([...seen].sort(), [
      'a changed chunk',
      'disk-full in a write',
      'io in a removal',
      'io in a write',
    ])
    const { cron, bytesPerSecond } = node.status().backup ?? {}
    assert.equal([cron, bytesPerSecond], ['@daily', 9e7])

    const { name, day, contents } = made[0] as Made
    assert.ok(world.day - day > 100, 'the default retention would have removed it')
    await node.stop()
    world.data = temporaryDirectory()
    await raft(`backup restore T --at ${Number.parseInt(name, 10)}`)
    node = await start()
    for (const [path, content] of Object.entries(contents)) {
      await raft(`files get ${path} ${world.folder}.download`)
      assert.is(readFileSync(`${world.folder}.download`, 'utf8'), content)
    }
  } finally {
    await node.stop()
  }
})

test.run()
