/** The advice for an undo that does not fit into the state. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { requireStateSpace } from '../../../backup/undo/state-space.ts'
import type { Client } from '../../../client/client.ts'

const status = async () => ({ state: { bytes: 900, bytesMax: 1000 }, members: [] })
const client = { status } as unknown as Client
const hintOf = (hasParts: boolean) =>
  requireStateSpace(client, 200, { hasParts }).catch((error) => error.hint)

test('only what has parts gets the advice to restore a part', async () => {
  assert.is(await hintOf(true), 'Delete something else, restore a part, or raise max-state')
  assert.is(await hintOf(false), 'Delete something else, or raise max-state')
})

test.run()
