/**
 * The kind of NAT from the replies of DHT nodes, what a record says of it, and which nodes may
 * punch.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { decodeRecord, encodeRecord } from '../../../discovery/dht-record.ts'
import { judgeNat, NAT_KINDS, UNKNOWN_NAT } from '../../../discovery/nat.ts'
import { mayPunch } from '../../../node/local/from-options.ts'
import { gatherOptions, resolveOptions } from '../../../options/config.ts'
import type { Log } from '../../../options/log.ts'

const OWN = { hosts: ['192.168.1.2'], port: 5000 }

/** `from>to:port` for each reply. */
function judged(replies: string): string {
  const samples = replies.split(' ').map((reply) => {
    const [from = '', host = '', port] = reply.split(/[>:]/)
    return { from: { host: from, port: 1 }, to: { host, port: Number(port) } }
  })
  const { kind, address } = judgeNat(samples, OWN)
  return `${kind} ${address}`
}

test('the kind of NAT is that which the DHT nodes beyond the router see', () => {
  const seen = (...ports: number[]) => ports.map((at, i) => `8.0.0.${i}>9.9.9.9:${at}`).join(' ')
  const inside = '192.168.1.2>192.168.1.2:5000 192.168.1.3>192.168.1.2:5000'
  assert.is(judged('192.168.1.2>192.168.1.2:5000'), 'unknown null')
  assert.is(judged('8.0.0.1>192.168.1.2:5000'), 'open 192.168.1.2')
  assert.is(judged(`${inside} ${seen(5000)}`), 'keeps-ports 9.9.9.9')
  assert.is(judged(`${inside} ${seen(6000)}`), 'unknown 9.9.9.9')
  assert.is(judged(`${inside} ${seen(6000, 6000, 6001)}`), 'keeps-ports 9.9.9.9')
  assert.is(judged(`${inside} ${seen(6000, 6001)}`), 'random-ports 9.9.9.9')
  assert.is(judged(`8.0.1.1>7.7.7.7:1 ${seen(5000, 5000)}`), 'keeps-ports 9.9.9.9')
})

test('one wrong reply among twenty decides nothing', () => {
  for (const network of ['8.0.0', '10.0.0']) {
    const others = (to: string) =>
      Array.from({ length: 19 }, (_, i) => `${network}.${i + 1}>${to}:5000`).join(' ')
    assert.is(judged(`${network}.99>7.7.7.7:5000 ${others('192.168.1.2')}`), 'open 192.168.1.2')
    assert.is(judged(`${network}.99>192.168.1.2:5000 ${others('9.9.9.9')}`), 'keeps-ports 9.9.9.9')
    assert.is(judged(`${network}.99>9.9.9.9:1 ${others('9.9.9.9')}`), 'keeps-ports 9.9.9.9')
  }
})

test('a record keeps the best address, the router and the note within three endpoints', () => {
  const keyPair = { publicKey: new Uint8Array(32), secretKey: new Uint8Array(64) }
  const urls = ['ws://10.0.0.1:1', 'ws://10.0.0.2:2', 'ws://10.0.0.3:3']
  const self = { discoveryKey: new Uint8Array(32), keyPair, host: '10.0.0.1', port: 7700, urls }
  for (const kind of NAT_KINDS) {
    for (const punches of [true, false]) {
      const entries = encodeRecord(self, { kind, address: '9.9.9.9' }, punches)
      const record = decodeRecord(entries)
      assert.is(entries.length, 3)
      assert.is(record.punches, punches)
      assert.equal(record.endpoints[0], { host: '10.0.0.1', port: 1 })
      if (kind === 'open') continue
      assert.equal(record.nat, { kind, address: '9.9.9.9' })
      assert.equal(record.endpoints[1], { host: '9.9.9.9', port: 7700 })
    }
  }
  const endpoints = [{ host: '10.0.0.1', port: 1 }]
  assert.equal(decodeRecord(endpoints), {
    endpoints,
    nat: UNKNOWN_NAT,
    punches: false,
    generation: 0,
  })
})

test('no punching on loopback, with --no-punch, or with a phrase in a DHT on the internet', () => {
  const outcome = (flags: Record<string, unknown>): string => {
    const given = gatherOptions({ flags, env: {}, file: null })
    const options = resolveOptions(given, { topic: 'a phrase', isPhrase: true, isTty: false })
    let warned = ''
    const log = (_level: string, _event: string, { code }: { code: string }) => {
      warned = ` ${code}`
    }
    return `${mayPunch(options, log as unknown as Log)}${warned}`
  }
  assert.is(outcome({ bootstrap: '10.0.0.1:1' }), 'true')
  assert.is(outcome({ listen: '127.0.0.1:1' }), 'false')
  assert.is(outcome({ 'no-punch': true }), 'false')
  assert.is(outcome({ dht: 'public' }), 'false punch-off')
  assert.is(outcome({ bootstrap: 'dht.example.com:1' }), 'false punch-off')
  assert.is(outcome({ dht: 'public', 'allow-phrase': true }), 'true')
})

test.run()
