/** The writes whose round trips the test and the benchmark count, each made at a follower. */

import { randomBytes } from 'node:crypto'
import { connect } from '../../../client/client.ts'
import { http } from '../../support/process/harness.ts'
import { deployNotes } from './household.ts'
import { moveIn, type Town, WITH_APPS } from './three-homes.ts'

/** Starts a cluster whose first home owns a database and does not lead, and returns its calls. */
export async function followerCalls(town: Town): Promise<Record<string, () => Promise<unknown>>> {
  const homes = await moveIn(town, { args: WITH_APPS })
  const [home, leader] = homes
  await deployNotes(homes)
  await leader.run(['leader', 'transfer', 'n2'])
  const url = await home.node.url()
  const send = async (method: string, path: string, body: string): Promise<void> => {
    const { status, text } = await http(url, path, { method, body })
    if (status !== 200) throw new Error(`${path}: ${status} ${text}`)
  }
  const db = await connect(url, { followLeader: false })
  void home.node.running.exited.then(() => db.close())
  let locks = 0
  return {
    put: () => send('PUT', '/v1/kv/k', 'v'),
    'PUT of 4 KiB': () => home.s3('PUT', 'one', randomBytes(4096)),
    'files.put of 4 KiB': () => db.files.put('photos', 'two', randomBytes(4096)),
    'a free lock': () =>
      send('POST', '/v1/locks/acquire', JSON.stringify({ name: `${++locks}`, ttlMs: 600_000 })),
    'a D1 write': () => home.app('/notes/write'),
  }
}
