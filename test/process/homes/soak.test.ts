// timeout: 900 s
// long
// alone
/**
 * Three homes with slow disks run uploads, a repair, a backup, restore points, locks and an app
 * together. `SOAK_ROUNDS=10` makes it longer.
 */
import { once } from 'node:events'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { connect } from '../../../client/node.ts'
import { agreed, TOPIC } from '../../support/process/harness.ts'
import { natLabAllowed } from '../../support/process/nat-lab.ts'
import { deployNotes, repeat, upload } from './household.ts'
import { haveSlowDisks } from './slow-disk.ts'
import {
  backupTarget,
  buildTown,
  FAST,
  HOME_LINE,
  HOMES,
  type Home,
  moveIn,
  removeTowns,
  WITH_APPS,
} from './three-homes.ts'

const ROUNDS = Number(process.env.SOAK_ROUNDS ?? 2)
const inLab = natLabAllowed() && haveSlowDisks() ? test : test.skip
test.after.each(removeTowns)

/** Holds a lock, and keeps asking at this home. The result ends that, and checks the answers. */
async function keepAsking(home: Home, at: number) {
  const db = await connect(await home.node.url(), { topic: TOPIC, followLeader: false })
  const end = new AbortController()
  const ended = once(end.signal, 'abort')
  const held = db.lock(`held/${at}`, () => ended).then(() => 'kept', String)
  const increment = async () => db.put('count', `${Number((await db.get('count')) ?? 0) + 1}`)
  const loops = {
    increments: repeat(() => db.lock('count', increment), 500),
    rows: repeat(() => home.app('/notes/write'), 1000),
    pages: repeat(() => home.app('/notes/page'), 1000),
    files: repeat(() => home.s3('PUT', `small-${at}`, Buffer.alloc(30_000, at)), 3000),
  }
  return async () => {
    const all = await Promise.all(Object.values(loops).map((stop) => stop()))
    end.abort()
    const lock = await held
    await db.close()
    assert.equal(
      { lock, failures: all.flatMap(({ failures }) => failures) },
      { lock: 'kept', failures: [] },
      home.node.running.tail(),
    )
    assert.ok(all.every(({ results }) => results.length > 5))
    const [increments = 0, rows = 0] = all.map(({ results }) => results.length)
    return { increments, rows }
  }
}

for (const kind of ['open', 'keep'] as const) {
  inLab(`no election, lost lock or failed request, with routers of the kind ${kind}`, async () => {
    const town = await buildTown(kind)
    const homes = await moveIn(town, { args: WITH_APPS, hasSlowDisks: true })
    const [first, second, third] = homes
    const nodes = homes.map(({ node }) => node)
    const backup = await backupTarget(town, first)
    await third.node.stop()
    await town.lines.set(HOMES, FAST)
    const albums = [await upload(first.s3, { count: 25 })]
    await town.lines.set(HOMES, HOME_LINE)
    third.node.restart()
    await agreed(nodes)
    await deployNotes(homes)

    const { term, objects } = await first.node.status()
    assert.ok(objects?.missingCopies, 'the repair still runs')
    const askers = await Promise.all(homes.map(keepAsking))
    try {
      for (let round = 0; round < ROUNDS; round++) {
        await Promise.all([
          ...[first, second].map(async ({ s3 }) => albums.push(await upload(s3, { count: 8 }))),
          backup('run'),
          third.run(['points', 'take']),
        ])
      }
    } finally {
      const counts = await Promise.all(askers.map((stop) => stop()))
      const sum = (name: 'increments' | 'rows') => counts.reduce((all, one) => all + one[name], 0)
      assert.is(Number(await first.run(['get', 'count'])), sum('increments'))
      assert.is(Number(await third.app('/notes/read')), sum('rows'))
    }
    await first.settled()
    for (const node of nodes) assert.is((await node.status()).term, term)

    await town.lines.set(HOMES, FAST)
    await backup('verify')
    for (const [key, body] of albums.flatMap((album) => [...album]))
      assert.ok((await third.s3('GET', key)).equals(body), key)
  })
}

test.run()
