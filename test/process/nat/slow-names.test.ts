// long
/** Nodes and commands connect by name while a name server is off. `TEST_RELEASE` applies. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { diagnose } from '../../../diagnosis/diagnosis.ts'
import { AUTHORITY, NAMED_CERTIFICATES } from '../../support/network/certificate.ts'
import { BUILD } from '../../support/process/disk-cluster.ts'
import {
  agreed,
  CLI,
  cleanUp,
  eventually,
  NODE,
  type NodeProcess,
  Running,
  TOPIC,
  temporaryDirectory,
} from '../../support/process/harness.ts'
import { type NameServers, startNameServers } from '../../support/process/name-servers.ts'
import {
  createNatLab,
  type NatHost,
  type NatLab,
  natLabAllowed,
} from '../../support/process/nat-lab.ts'

const inLab = natLabAllowed() ? test : test.skip
const URL = 'ws://node.example:7700'
const WAIT_MS = 45_000
let lab: NatLab
let server: NatHost
let home: NatHost
let names: NameServers
let first: NodeProcess

async function setUp(): Promise<void> {
  lab = await createNatLab(['open', 'open'])
  ;[server, home] = lab.hosts as [NatHost, NatHost]
  const records = { 'node.example': server.address }
  const dht = lab.bootstrap.split(',').map((one, at) => [`dht${at}.example`, one.split(':')[0]])
  names = await startNameServers({ ...records, ...Object.fromEntries(dht) }, home)
  await names.turnOff(1)
  first = server.start({ ...BUILD, args: ['--expect', '1', '--no-lan', '--name', 'n1'] })
  await first.ready()
}

function startAtHome(line: string, listen = '0.0.0.0:7700'): NodeProcess {
  const args = `--expect 1 --no-lan --dht off ${line}`.split(' ')
  return home.start({ ...BUILD, prefix: names.prefix, data: temporaryDirectory(), listen, args })
}

/** Returns the last words of the command if it fails, and otherwise `ok`. */
async function run(line: string, { prefix } = names): Promise<string> {
  const command = [...prefix, ...NODE, BUILD.cli ?? CLI, ...line.split(' '), '--timeout', '30s']
  const running = new Running({
    command,
    env: { ...home.env, RAFT_P2P_DATA_ROOT: temporaryDirectory() },
  })
  const { code } = await running.ended(WAIT_MS)
  return code === 0 ? 'ok' : running.stderr
}

test.after(async () => {
  await lab?.close()
  await cleanUp()
})

inLab('a node and commands connect while each look-up takes 5 s or longer', async () => {
  await setUp()
  const folder = temporaryDirectory()
  const files = { ...NAMED_CERTIFICATES[0], ca: AUTHORITY }
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text)
  const flags = `--expect 1 --no-lan --dht off --tls-cert ${folder}/cert --tls-key ${folder}/key`
  const place = { data: temporaryDirectory(), listen: '0.0.0.0:7701' }
  const secure = server.start({ ...BUILD, ...place, args: flags.split(' ') })
  const token: string = await eventually('its token', () => {
    const file = join(place.data, 'endpoint.json')
    return existsSync(file) && JSON.parse(readFileSync(file, 'utf8')).adminToken
  })
  // The resolver tries this search domain first, so that a look-up takes 10 s.
  const slower = await startNameServers({ 'node.example': server.address }, home, 'lan.example')
  await slower.turnOff(1)
  const port = lab.bootstrap.split(':').at(-1)
  const bootstrap = [0, 1, 2].map((at) => `dht${at}.example:${port}`)
  const second = startAtHome(`--peer ${URL}`)
  const all = await Promise.all([
    agreed([first, second], WAIT_MS).then(
      () => 'ok',
      () => second.running.stderr,
    ),
    run(`put a 1 --connect ${URL} --topic ${TOPIC}`),
    run(`put b 1 --connect ${URL} --topic ${TOPIC}`, slower),
    run(`put c 1 --connect wss://node.example:7701 --token ${token} --tls-ca ${folder}/ca`),
    run(`put d 1 --topic ${TOPIC} --bootstrap ${bootstrap}`),
  ])
  assert.equal(all, ['ok', 'ok', 'ok', 'ok', 'ok'])
  await Promise.all([second.kill(), secure.kill()])
})

inLab('a name that cannot be looked up is given as the cause', async () => {
  await names.turnOff(0)
  const lonely = startAtHome('--peer ws://nodr.example:7700', '0.0.0.0:7702')
  const place = { data: temporaryDirectory(), listen: '0.0.0.0:7703', topic: 'another' }
  const args = '--expect 1 --no-lan --dht off --name n1 --advertise ws://gone.lan:7703'
  const named = server.start({ ...BUILD, ...place, args: args.split(' ') })
  await named.ready()
  const peer = `--expect 1 --no-lan --dht off --peer ws://${server.address}:7703`.split(' ')
  const own = { data: temporaryDirectory(), prefix: names.prefix, args: peer }
  const other = home.start({ ...BUILD, ...place, ...own })
  await agreed([named, other])
  await named.kill()
  const { text } = await lonely.running.waitForEvent('founding.held')
  assert.match(`${text}`, 'The name in --peer ws://nodr.example:7700 cannot be looked up')
  let said = ''
  await eventually(
    () => `the name in ${said}`,
    async () => {
      said = JSON.stringify(diagnose(await other.status()).findings)
      return said.includes('cannot look up gone.lan') || sleep(300, false)
    },
  )
})

test.run()
