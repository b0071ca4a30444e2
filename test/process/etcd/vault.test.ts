// timeout: 240 s
// long
/** Two Vault servers in HA mode keep their data and their lock in three nodes. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePort } from '../../support/free-port.ts'
import {
  cleanUp,
  eventually,
  http,
  Running,
  raft,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { leading } from '../../support/process/leading.ts'
import { areInstalled, fileWith, startEndpoints } from './programs.ts'

const judge = suite('Vault')
const test = areInstalled('vault') ? judge : judge.skip
judge.after(cleanUp)
let token = ''

async function startVault(endpoints: readonly string[], password: string) {
  const address = `127.0.0.1:${await freePort()}`
  const cluster_address = `127.0.0.1:${await freePort()}`
  const config = {
    storage: {
      etcd: {
        address: `${endpoints}`,
        ha_enabled: 'true',
        lock_timeout: '10s',
        username: 'vault',
        password,
      },
    },
    listener: { tcp: { address, cluster_address, tls_disable: true } },
    api_addr: `http://${address}`,
    cluster_addr: `https://${cluster_address}`,
    disable_mlock: true,
  }
  const running = new Running({
    command: ['vault', 'server', `-config=${fileWith(JSON.stringify(config), 'vault.json')}`],
    // Without a bus address, Vault's keyring library starts a D-Bus daemon that outlives it.
    env: {
      HOME: temporaryDirectory(),
      CHECKPOINT_DISABLE: '1',
      DBUS_SESSION_BUS_ADDRESS: 'disabled:',
    },
  })
  /** Repeats a GET, or a POST of `body`, until it succeeds. */
  const ask = (path: string, body?: object) =>
    eventually(
      () => `${path}\n${running.tail()}`,
      async () => {
        const { status, text } = await http(config.api_addr, `/v1/${path}`, {
          headers: { 'x-vault-token': token },
          ...(body && { method: 'POST', body: JSON.stringify(body) }),
        })
        return (status === 200 || status === 204) && JSON.parse(text || '{}')
      },
    )
  return { running, ask }
}

test('a leader kill causes no failover of Vault, and killing the active Vault causes one', async () => {
  const { nodes, urls } = await startEndpoints()
  const password = (await raft(['token'], { env: nodes[0]?.options.env ?? {} })).stdout.trim()
  const first = await startVault(urls, password)
  const second = await startVault(urls, password)
  const { keys, root_token } = await first.ask('sys/init', {
    secret_shares: 1,
    secret_threshold: 1,
  })
  token = root_token
  await first.ask('sys/unseal', { key: keys[0] })
  await first.ask('sys/mounts/kv', { type: 'kv' })
  await second.ask('sys/unseal', { key: keys[0] })
  const large = { one: 'x'.repeat(600_000), two: 'y'.repeat(600_000) }
  await first.ask('kv/before', large)

  await (await leading(nodes)).kill()
  await first.ask('kv/after', { value: 'kept' })
  assert.is((await first.ask('sys/leader')).is_self, true)

  await first.running.kill()
  assert.is((await second.ask('sys/health')).standby, false)
  assert.equal((await second.ask('kv/before')).data, large)
  assert.equal((await second.ask('kv/after')).data, { value: 'kept' })
})

judge.run()
