/** A request of `d1` on a real node, with a scripted host and a line that the test can break. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { administer, type CallOptions, type Client } from '../../../../client/client.ts'
import { bucketOf } from '../../../../functions/workerd/account.ts'
import {
  type Answerer,
  answerRequest,
  askDatabase,
  REQUESTS_PREFIX,
} from '../../../../functions/workerd/database-requests.ts'
import { accessOf } from '../../../../hosting/access.ts'
import { RaftError } from '../../../../protocol/errors.ts'
import { decodeMessage } from '../../../../protocol/objects.ts'
import { BackupLab } from '../../../support/backup-lab.ts'

let lab: BackupLab
let host: Client
let runs = 0

test.before(async () => {
  lab = await BackupLab.start()
  host = await lab.node.client()
  await administer(host, 'buckets.create', { bucket: bucketOf('shop') })
})
test.after(() => lab.node.stop())

/** `spy` sees each of the command's requests for files, and fails it by throwing. */
async function execute(spy: (type: string, options: CallOptions) => void): Promise<Buffer> {
  const client = await lab.node.client()
  const access = await accessOf(client)
  const admin = client.admin.bind(client)
  client.admin = async (name, message, options = {}) => {
    spy((decodeMessage(message as Uint8Array).head as { type: string }).type, options)
    return admin(name, message, options)
  }
  const process = { askDatabase: async () => Buffer.from(`run ${++runs}`) }
  const owner = { wake: async (work: (given: object) => unknown) => work(process) }
  const answerer = {
    access: await accessOf(host),
    lease: (await host.grantLease(60_000)).lease,
    connect: () => lab.node.client(),
    functions: new Map([['shop', owner]]),
  } as unknown as Answerer
  const { revision } = await host.put('before', '')
  const answer = async (): Promise<void> => {
    for await (const event of host.watch(REQUESTS_PREFIX, { from: revision }))
      return answerRequest(event, answerer)
  }
  const request = { type: 'execute', sql: 'INSERT INTO t VALUES (1)' } as const
  const asking = askDatabase(access, { name: 'shop', database: 'db' }, request, 60_000)
  return (await Promise.all([asking, answer()]))[0]
}

test('a request whose answer is lost on the way is not reported as unapplied', async () => {
  const before = runs
  const lost = { message: 'lost', retriable: true, maybeApplied: true }
  const error = await execute((type) => {
    if (type === 'read') throw new RaftError({ code: 'unreachable', ...lost })
  }).catch((thrown) => thrown)
  assert.is(runs, before + 1)
  assert.equal([error.code, error.maybeApplied], ['unreachable', true])
  assert.match(error.message, 'the database has run the request')
})

test("a slow transfer gets the command's whole timeout", async () => {
  let commitMs: number | undefined
  await execute((type, { timeoutMs }) => {
    if (type === 'commit') commitMs = timeoutMs
  })
  assert.is(commitMs, 60_000)
})

test.run()
