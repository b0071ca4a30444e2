/**
 * Which addresses of a listener count as open to the internet: a guessable topic is refused there.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { OwnAddress } from '../../../discovery/addresses.ts'
import { internetHosts } from '../../../discovery/internet-hosts.ts'

function own(...addresses: string[]): OwnAddress[] {
  return addresses.map((address) => ({
    interfaceName: 'eth0',
    address,
    family: address.includes(':') ? 6 : 4,
  }))
}

test('a listener on every address has those of the interfaces, in the families it serves', () => {
  const machine = own('10.0.0.5', '8.8.4.4', '2a00:1450::1', 'fd00::2')
  const hosts = (host: string) => internetHosts({ host, advertise: [] }, machine)
  assert.equal(hosts('0.0.0.0'), ['8.8.4.4'])
  assert.equal(hosts('::'), ['8.8.4.4', '2a00:1450::1'])
  assert.equal(hosts(''), ['8.8.4.4', '2a00:1450::1'])
  assert.equal(hosts('a-name'), ['8.8.4.4', '2a00:1450::1'], 'a name may be any of them')
  for (const host of ['127.0.0.1', 'localhost', '::1', '10.0.0.5']) assert.equal(hosts(host), [])
  assert.equal(hosts('8.8.4.4'), ['8.8.4.4'])
})

test('an advertised address counts, whatever the listener is bound to', () => {
  const open = (url: string) =>
    internetHosts({ host: '127.0.0.1', advertise: [url] }, []).length === 1
  for (const host of [
    '8.8.4.4',
    '172.32.0.1',
    '100.128.0.1',
    '11.0.0.1',
    '[2a00:1450::1]',
    '[::ffff:8.8.4.4]',
    'db.example.org',
    'local.example.org',
  ]) {
    assert.is(open(`ws://${host}:7700`), true, host)
  }
  for (const host of [
    '127.9.9.9',
    '10.1.2.3',
    '172.16.0.1',
    '172.31.255.255',
    '192.168.1.1',
    '169.254.7.7',
    '100.64.0.1',
    '[::1]',
    '[fd12::1]',
    '[fe80::1]',
    '[::ffff:10.0.0.1]',
    '[::ffff:127.0.0.1]',
    'node-2',
    'printer.local',
    'db.lan',
    'db.home.arpa',
  ]) {
    assert.is(open(`wss://${host}`), false, host)
  }
})

test.run()
