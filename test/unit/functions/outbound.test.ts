/** The addresses that a function may not connect to. Nothing here opens a connection. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { deniedNetworks, ownAddresses, reachOf } from '../../../functions/outbound.ts'

const PROC: Record<string, string> = {
  '/proc/net/fib_trie': `Local:
  +-- 172.17.0.0/16 2 0 2
     |-- 172.17.0.0
        /16 link UNICAST
     |-- 172.17.0.1
        /32 link UNICAST
        /32 host LOCAL
     |-- 172.17.255.255
        /32 link BROADCAST
`,
  '/proc/net/if_inet6': '20010db8000000000000000000000007 03 40 00 c0  docker0\n',
}

function deniedOf(addresses: string[]): string[] {
  const denied = deniedNetworks(ownAddresses((path) => PROC[path] ?? ''))
  const mayReach = reachOf({ denied, allowed: [] })
  return addresses.filter((address) => !mayReach(address, 80))
}

test('metadata services are denied over IPv6 too', () => {
  const all = [
    '169.254.169.254',
    '100.100.100.200',
    'fd00:ec2::254',
    'fd20:ce::254',
    'fe80::a9fe:a9fe',
    'fe80::a9fe:a9fe%eth0',
    '::ffff:a9fe:a9fe',
  ]
  assert.equal(deniedOf([...all, 'fd12:3456::1']), all)
})

test('the address of an interface that is down is denied, and its neighbours are not', () => {
  const own = ['172.17.0.1', '2001:db8::7']
  assert.equal(deniedOf([...own, '172.17.9.9', '2001:db8::8']), own)
})

test.run()
