/**
 * A stranger gives hints, and a service that only this machine reaches counts the requests that a
 * node sends it.
 */
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { createDiscovery } from '../../../discovery/all.ts'
import type { Discovery, DiscoveryEvents, DiscoveryName } from '../../../discovery/discovery.ts'
import { isAddressHere, isOnlyHere, mayHint, namesHere } from '../../../discovery/hint-rules.ts'
import { Dialer } from '../../../node/transport/carriers/dialer.ts'
import { lookupElsewhere } from '../../../node/transport/web-socket-transport.ts'
import { newPair, SocketLab } from '../../support/network/transport-lab.ts'
import { eventually } from '../../support/wait.ts'

const OWN = ['ws://192.168.7.7:7700']

const rules = suite('hints of strangers')
const lab = new SocketLab()
const servers: Server[] = []
rules.after(async () => {
  for (const server of servers) server.close()
  await lab.close()
})

/** Any service of this machine: it notes the paths that it is asked for. */
async function service(): Promise<{ port: number; asked: string[] }> {
  const asked: string[] = []
  const server = createServer((request, response) => {
    asked.push(request.url ?? '')
    response.end()
  })
  server.on('upgrade', (request, socket) => {
    asked.push(request.url ?? '')
    socket.destroy()
  })
  servers.push(server)
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  return { port: (server.address() as AddressInfo).port, asked }
}

/** A source of hints in the hands of the test, and the node's transport behind it. */
async function node(name: DiscoveryName) {
  const peer = (await lab.peer({ urls: () => OWN })).start()
  let events: DiscoveryEvents | null = null
  const part: Discovery = {
    name,
    announce: (_self, given) => {
      events = given
    },
    eager: () => {},
    close: async () => {},
  }
  const { publicKey, secretKey } = newPair()
  createDiscovery([part]).announce(
    {
      ...{ discoveryKey: new Uint8Array(32), keyPair: { publicKey, secretKey } },
      ...{ port: 7700, host: '0.0.0.0', urls: OWN },
    },
    { hint: (hint) => peer.transport.hint(hint), swept: () => {}, warning: () => {} },
  )
  const hint = (url: string): void => events?.hint({ nodeKey: null, url, source: name })
  return { peer, hint }
}

const SPELLINGS = [
  ...['127.0.0.1', '127.1', '2130706433', '0x7f.1', '0177.0.0.1', '127.9.9.9', '0.0.0.0', '0'],
  ...['localhost', 'LOCALHOST.', 'x.localhost', '[::1]', '[::]', '[::ffff:127.0.0.1]'],
  ...['[::127.0.0.1]', '169.254.169.254', '[::ffff:a9fe:a9fe]', '[fe80::1]', '[64:ff9b::7f00:1]'],
]

for (const source of ['dht', 'lan'] as const) {
  rules(`a hint of ${source} sends no request to a service of this machine`, async () => {
    const { port, asked } = await service()
    const { peer, hint } = await node(source)
    for (const host of SPELLINGS) hint(`ws://${host}:${port}`)
    const { transport } = peer
    transport.keep([
      { nodeKey: 'f'.repeat(64), urls: SPELLINGS.map((one) => `ws://${one}:${port}`) },
    ])
    assert.is(transport.pendingDials, 0)
    // The same service, named by the operator: a request does arrive, and it is the first.
    transport.hint({ nodeKey: null, url: `ws://localhost:${port}/proxy`, source: 'seeds' })
    await eventually('the request', () => asked.length > 0)
    assert.is(asked[0], '/proxy/v1/peer')
  })
}

rules('a stranger names a host and a port, the operator a path too', () => {
  for (const source of ['dht', 'lan', 'local'] as const) {
    assert.is(mayHint({ nodeKey: null, url: 'wss://example.org/api', source }), false)
  }
  const proxied = { nodeKey: null, url: 'wss://example.org/raft' }
  assert.is(mayHint({ ...proxied, source: 'seeds' }), true)
  assert.is(mayHint({ nodeKey: null, url: 'wss://example.org:7700/', source: 'dht' }), true)
})

rules('what comes from this machine may name it', () => {
  const hint = { nodeKey: null, url: 'ws://127.0.0.1:7700' }
  assert.is(mayHint({ ...hint, source: 'local' }), true)
  assert.is(mayHint({ ...hint, source: 'dht', isFromHere: true }), true)
  assert.is(isOnlyHere([]), false)
  for (const host of SPELLINGS) assert.is(namesHere(`ws://${host}:1`), true, host)
  for (const host of ['10.0.0.1', '[2001:db8::1]', '[::ffff:10.0.0.1]', 'localhost.org']) {
    assert.is(namesHere(`ws://${host}:1`), false, host)
  }
  assert.is(isAddressHere('fe80::1%eth0'), true)
})

rules('a name that leads to this machine is refused when it is resolved', async () => {
  for (const all of [true, false]) {
    const error = await new Promise<Error | null>((resolve) => {
      lookupElsewhere('localhost', { all }, (failure) => resolve(failure))
    })
    assert.match(error?.message ?? '', /leads to this machine/)
  }
})

rules('a stranger that always has new addresses gets a few dials a second', () => {
  let nowMs = 0
  let due: (() => void) | null = null
  let dials = 0
  const dialer: Dialer = new Dialer({
    urls: () => [],
    ...{ redialMsMin: 100, redialMsMax: 2000, refusedMs: 5000, hintsMax: 256, dialsMax: 16 },
    ...{
      hintFailuresMax: 8,
      random: () => 0.5,
      isLinked: () => false,
      isLinkedDirectly: () => false,
      upgradeMsMax: 1,
    },
    clock: {
      nowMs: () => nowMs,
      later: (_delayMs, run) => {
        due = run
        return () => {
          due = null
        }
      },
    },
    dial: (target) => {
      dials++
      queueMicrotask(() => dialer.ended(target, 'failed', null))
    },
  })
  dialer.start()
  return (async () => {
    for (let i = 0; i < 60_000; i += 10) {
      nowMs = i
      for (let j = 0; j < 5; j++) {
        dialer.hint({
          nodeKey: null,
          url: `ws://10.0.${i % 251}.${j}:${1 + (i % 65_000)}`,
          source: 'lan',
        })
      }
      const run = due as (() => void) | null
      due = null
      run?.()
      await null
    }
    assert.ok(dials > 256 && dials <= 256 + 60 * 20, `${dials} dials in a minute`)
  })()
})

rules.run()
