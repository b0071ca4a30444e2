/**
 * Punched and relayed links as ratios to direct ones. `npx tsx bench/carriers.ts` after
 * `npm run build`; it needs root, iproute2 and nftables, and takes about a minute. Nothing leaves
 * this machine.
 *
 *   --rounds 3     the carriers take turns; the figures are medians of the rounds
 *   --seconds 1    of each measurement
 *
 * Each carrier gets a cluster of two homes and an open server. The home `far` sends a stream to the
 * home `near`, which leads, and writes through it. The direct link goes through a forwarded port,
 * so all packets pass the same routers.
 */
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { randomTopic } from '../options/topic.ts'
import { CARRIERS, type Carrier } from '../protocol/carriers.ts'
import { cleanUp, eventually, ROOT, type Running } from '../test/support/process/harness.ts'
import {
  createNatLab,
  LAB_PORT,
  type NatHost,
  natLabAllowed,
} from '../test/support/process/nat-lab.ts'
import { median, withRange } from './figures.ts'

const MEASUREMENTS = ['stream, MB/s', 'round trip, ms', 'puts/s', 'put, ms']

const { values: flags } = parseArgs({
  options: { rounds: { type: 'string', default: '3' }, seconds: { type: 'string', default: '1' } },
})
if (!natLabAllowed()) process.exit(1)
process.env.RAFT_P2P_DHT = 'private'

async function ask(node: Running, name: string): Promise<unknown> {
  const from = node.stdout.length
  node.write(`${name}\n`)
  const answer = () => node.stdout.length > from && node.stdout.endsWith('\n')
  await eventually(() => `${name}\n${node.tail()}`, answer, 60_000)
  return JSON.parse(node.stdout.slice(from))
}

/** Returns `far`. */
async function startCluster(carrier: Carrier, hosts: NatHost[], bootstrap: string) {
  const program = [join(ROOT, 'bench/carriers-node.ts'), `${1000 * Number(flags.seconds)}`]
  const env = {
    RAFT_P2P_TOPIC: randomTopic(),
    RAFT_P2P_BOOTSTRAP: bootstrap,
    RAFT_P2P_NO_PUNCH: `${carrier !== 'punched'}`,
    // The rate limit is not what is measured.
    RAFT_P2P_RELAY_RATE: '1GiB',
  }
  if (carrier === 'direct') hosts[1]?.forward(LAB_PORT)
  const [far] = ['far', 'near', 'server'].map((name, i) => {
    const command = [process.execPath, ...process.execArgv, ...program]
    return hosts[i]?.run(command, { ...env, RAFT_P2P_NAME: name })
  }) as [Running]
  await eventually(`a ${carrier} link`, async () => (await ask(far, 'carrier')) === carrier, 60_000)
  return far
}

const lab = await createNatLab(CARRIERS.flatMap(() => ['keep', 'keep', 'open'] as const))
try {
  const clusters = await Promise.all(
    CARRIERS.map((carrier, i) => startCluster(carrier, lab.hosts.slice(3 * i), lab.bootstrap)),
  )
  console.log(['', ...CARRIERS].map((word) => word.padEnd(22)).join(''))
  for (const name of MEASUREMENTS) {
    const rounds: number[][] = []
    while (rounds.length < Number(flags.rounds)) {
      const round: number[] = []
      for (const far of clusters) round.push(Number(await ask(far, name)))
      rounds.push(round)
    }
    const cells = CARRIERS.map((_, i) => {
      const figure = median(rounds.map((round) => Number(round[i])))
      const ratio = withRange(rounds.map((round) => Number(round[i]) / Number(round[0])))
      return i === 0 ? `${Number(figure.toPrecision(3))}` : ratio
    })
    console.log([name, ...cells].map((cell) => cell.padEnd(22)).join(''))
  }
  for (const [i, far] of clusters.entries()) {
    if ((await ask(far, 'carrier')) !== CARRIERS[i])
      throw new Error('a leader or a carrier changed')
  }
} finally {
  await lab.close()
  await cleanUp()
}
