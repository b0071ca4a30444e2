/** A node at its limit of clients: how the next one is refused, and who still gets in. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type Client, type ConnectOptions, connect, type RaftError } from '../../client/node.ts'
import { closeLabs, type Lab, openLab, TOKENS } from '../support/gateway-lab.ts'

const full = suite('a node at its limit of clients')
const clients: Client[] = []

full.after.each(async () => {
  for (const client of clients.splice(0)) client.close()
  await closeLabs()
})

const urlOf = ({ port }: Lab): string => `ws://127.0.0.1:${port}`

async function open(urls: string | string[], options: ConnectOptions): Promise<Client> {
  const client = await connect(urls, options)
  clients.push(client)
  return client
}

/** Long enough for a round of dials on a busy machine. */
const REFUSAL_MS = 700

function refusalOf(urls: string | string[], options: ConnectOptions): Promise<RaftError> {
  return open(urls, { ...options, timeoutMs: REFUSAL_MS }).then(
    () => Promise.reject(new Error('the client was let in')),
    (error: RaftError) => error,
  )
}

full('the library says overloaded, also when another address is dead', async () => {
  const [lab, dead] = [await openLab({ limits: { clientsMax: 1 } }), await openLab()]
  await dead.gateway.close()
  await open(urlOf(lab), { token: TOKENS.write })
  const errors = await Promise.all([
    refusalOf(urlOf(lab), { token: TOKENS.write }),
    refusalOf(urlOf(lab), {}),
    refusalOf([urlOf(dead), urlOf(lab)], { token: TOKENS.read }),
    refusalOf([urlOf(lab), urlOf(dead)], { token: TOKENS.read }),
  ])
  for (const { code, retriable, maybeApplied, message } of errors) {
    assert.equal([code, retriable, maybeApplied], ['overloaded', true, false])
    assert.match(message, '--max-clients')
  }
})

full('a refused client takes another node, or the place that becomes free', async () => {
  const [lab, other] = [await openLab({ limits: { clientsMax: 1 } }), await openLab()]
  const options = { token: TOKENS.write, followLeader: false }
  const first = await open(urlOf(lab), options)
  await open([urlOf(lab), urlOf(other)], options)
  assert.is(other.gateway.clientCount, 1)
  const waiting = open(urlOf(lab), options)
  setTimeout(() => first.close(), 100)
  await (await waiting).put('a', 'b')
})

full.run()
