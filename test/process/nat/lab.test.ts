// long
/**
 * The lab's routers behave as their kinds say. Otherwise the tests that use it would prove nothing.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { cleanUp, eventually, http } from '../../support/process/harness.ts'
import {
  createNatLab,
  LAB_PORT,
  type NatHost,
  type NatLab,
  natLabAllowed,
} from '../../support/process/nat-lab.ts'

const inLab = natLabAllowed() ? test : test.skip
let lab: NatLab | undefined

test.after(async () => {
  await lab?.close()
  await cleanUp()
})

/** Prints where each datagram to one of three ports came from. */
const LISTEN = `
  for (const port of [1, 2, 3]) {
    const socket = require('node:dgram').createSocket('udp4').bind(port, () => console.log('bound'))
    socket.on('message', (text, from) => console.log(text + ' ' + from.address + ':' + from.port))
  }`
const SEND = `
  const [text, host] = process.argv.slice(1)
  const socket = require('node:dgram').createSocket('udp4').bind(5000)
  for (const port of [1, 2, 3]) socket.send(text, port, host, () => port === 3 && socket.close())`
const CONNECT = `
  const socket = require('node:net').connect(${LAB_PORT}, process.argv[1], () => process.exit(0))
  setTimeout(() => process.exit(1), 500)`

inLab('routers keep or change ports, move, and let in only what is forwarded', async () => {
  lab = await createNatLab(['open', 'keep', 'random'], 1)
  const [open, keep, random] = lab.hosts as [NatHost, NatHost, NatHost]
  const listener = open.run([process.execPath, '-e', LISTEN])
  const lines = (word: string) => listener.stdout.match(new RegExp(`^${word}.*\n`, 'gm')) ?? []
  await eventually('the listener', () => lines('bound').length === 3)
  const sources = async (host: NatHost, word: string): Promise<string[]> => {
    await host.run([process.execPath, '-e', SEND, word, open.outside()]).ended()
    await eventually(`the datagrams "${word}"`, () => lines(word).length === 3)
    return [...new Set(lines(word).map((line) => line.slice(word.length).trim()))]
  }
  assert.equal(await sources(keep, 'kept'), ['10.78.0.102:5000'])
  assert.ok((await sources(random, 'changed')).length > 1)
  keep.move()
  assert.equal(await sources(keep, 'moved'), ['10.78.0.152:5000'])

  const node = keep.start()
  assert.is((await http(await node.url(), '/v1/status')).status, 200)
  const connects = async () => {
    return (await open.run([process.execPath, '-e', CONNECT, keep.outside()]).ended()).code === 0
  }
  assert.not(await connects())
  keep.forward(LAB_PORT)
  await eventually('a connection through the forwarded port', connects)
  keep.cut()
  assert.not(await connects())
  keep.heal()
  await eventually('a connection over the healed line', connects)
})

test.run()
