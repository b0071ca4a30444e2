// long
/**
 * When the file store's repair may delete a chunk: two machines in one process, with real disks and
 * a stand-in for the cluster.
 */
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, temporaryDirectory } from '../../support/process/harness.ts'
import { STORE_FOLDER } from './file-store.ts'

const repair = suite('the repair of a file store')
repair.after(cleanUp)

const { signal } = new AbortController()

/** Machine 2 is the only store. */
async function twoMachines(needed: Set<string>) {
  const [{ Chunks }, { Copies }, { Repair }] = await Promise.all(
    ['chunks', 'copies', 'repair'].map((name) => import(join(STORE_FOLDER, `${name}.js`))),
  )
  const answers = new Map<string, (question: Buffer) => Promise<string>>()
  const machineOf = (self: number) => {
    const folder = join(temporaryDirectory(), 'chunks')
    mkdirSync(folder)
    const peers = {
      self,
      reachable: [1, 2],
      handle: (protocol: string, answer: never) => answers.set(`${self} ${protocol}`, answer),
      ask: async (to: number, protocol: string, question: string) =>
        Buffer.from((await answers.get(`${to} ${protocol}`)?.(Buffer.from(question))) ?? ''),
    }
    const mirror = {
      stores: [2],
      chunks: needed,
      needs: (id: string) => needed.has(id),
      refresh() {},
    }
    const chunks = new Chunks(folder)
    const parts = { peers, mirror, chunks, settings: { copies: 1, keepMs: 0 } }
    return { folder, chunks, repair: new Repair(parts, new Copies(parts)) }
  }
  return [machineOf(1), machineOf(2)] as const
}

repair('a moved chunk stays until its new holder has a good copy', async () => {
  const needed = new Set<string>()
  const [former, holder] = await twoMachines(needed)
  const id = await former.chunks.write(Buffer.from('moved'))
  needed.add(id)
  await holder.repair.round(signal)
  assert.equal(readdirSync(holder.folder), [id])
  writeFileSync(join(holder.folder, id), 'mould')
  await former.repair.round(signal)
  assert.equal(readdirSync(former.folder), [id])
  await holder.repair.round(signal)
  await former.repair.round(signal)
  assert.equal([readdirSync(former.folder), `${await holder.chunks.read(id)}`], [[], 'moved'])
})

repair('a full machine that cannot follow the log asks another what is garbage', async () => {
  const needed = new Set<string>()
  const [full] = await twoMachines(needed)
  needed.add(await full.chunks.write(Buffer.from('needed')))
  await full.chunks.write(Buffer.from('garbage'))
  full.chunks.roomBytes = () => -1
  await full.repair.roundWithoutCatalog()
  assert.equal(readdirSync(full.folder), [...needed])
})

repair.run()
