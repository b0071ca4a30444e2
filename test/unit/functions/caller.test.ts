/** Which address and scheme a function is told, by what the proxies on the way have written. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { inNetworks } from '../../../discovery/addresses.ts'
import { callerOf, markCaller, networkOf } from '../../../hosting/http/caller.ts'

const isProxy = inNetworks(['10.0.0.0/8', 'fd00::/8'])

test('the caller is the last hop that is no trusted proxy', () => {
  for (const [peer, forwardedFor, wanted] of [
    ['::ffff:192.0.2.1', '198.51.100.1', '192.0.2.1'],
    ['::ffff:10.0.0.1', '198.51.100.1', '198.51.100.1'],
    ['10.0.0.1', undefined, '10.0.0.1'],
    ['10.0.0.1', '10.9.9.9, 192.0.2.1,10.0.0.2', '192.0.2.1'],
    ['10.0.0.1', '10.0.0.3, 10.0.0.2', '10.0.0.3'],
    ['10.0.0.1', '192.0.2.1, unknown, 10.0.0.2', '10.0.0.2'],
    ['10.0.0.1', '192.0.2.1:4711', '192.0.2.1'],
    ['fd00::1', '[2001:db8::1]:4711', '2001:db8::1'],
    ['fd00::1', '2001:db8::1', '2001:db8::1'],
  ] as const) {
    assert.is(callerOf(peer, { 'x-forwarded-for': forwardedFor }, isProxy).address, wanted)
  }
})

test('an app sees no address that a visitor has made up', () => {
  for (const [remoteAddress, wanted] of [
    ['192.0.2.1', '192.0.2.1'],
    ['10.0.0.1', '198.51.100.1'],
  ]) {
    const headers = { 'x-forwarded-for': '127.0.0.1, 198.51.100.1', forwarded: 'for=127.0.0.1' }
    const incoming = {
      socket: { remoteAddress },
      headers,
      rawHeaders: Object.entries(headers).flat(),
    }
    markCaller(incoming as never, { peerKey: 'key', isProxy })
    assert.is(headers['x-forwarded-for'], wanted)
    assert.not.match(JSON.stringify([headers, incoming.rawHeaders]), '127.0.0.1')
  }
})

test('the scheme is the last one that a trusted proxy names', () => {
  const said = [undefined, 'HTTPS', 'wss', 'https, http', 'http, https', 'nothttps']
  const from = (peer: string): string[] =>
    said.map((one) => callerOf(peer, { 'x-forwarded-proto': one }, isProxy).scheme)
  assert.equal(from('10.0.0.1'), ['http', 'https', 'https', 'http', 'https', 'http'])
  assert.not.ok(from('192.0.2.1').includes('https'))
})

test('a proxy is an address or a network', () => {
  const good = ['10.0.0.1', '::1', ' 10.0.0.0/8']
  assert.equal(good.map(networkOf), ['10.0.0.1/32', '::1/128', '10.0.0.0/8'])
  for (const bad of ['', 'nginx', '10.0.0.0/', '10.0.0.0/33', '::/129', 'fe80::1%eth0']) {
    assert.is(networkOf(bad), null, bad)
  }
})

test.run()
