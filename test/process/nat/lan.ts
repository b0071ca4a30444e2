/** Machines on one LAN, whose operator reads findings and pastes their commands. */
import { setTimeout as sleep } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import { diagnose, type Finding } from '../../../diagnosis/diagnosis.ts'
import { BUILD } from '../../support/process/disk-cluster.ts'
import {
  CLI,
  cleanUp,
  DEADLINE_MS,
  eventually,
  type NodeOptions,
  type NodeProcess,
  Running,
} from '../../support/process/harness.ts'
import {
  createNatLab,
  type NatHost,
  type NatLab,
  type NatMachine,
} from '../../support/process/nat-lab.ts'

let lab: NatLab | undefined

/** Makes 192.168.1.2, .3 and .4 behind one router. */
export async function openLan(): Promise<[NatHost, NatMachine, NatMachine]> {
  lab = await createNatLab(['keep'], 3)
  const first = lab.hosts[0] as NatHost
  return [first, first.addNeighbour(), first.addNeighbour()]
}

export async function closeLan(): Promise<void> {
  await lab?.close()
  await cleanUp()
}

export function start(machine: NatMachine, flags: string, options: NodeOptions = {}): NodeProcess {
  return machine.start({ ...BUILD, listen: '7700', args: flags.split(' '), ...options })
}

export function launch({ prefix, env }: Pick<NatMachine, 'prefix' | 'env'>, line: string): Running {
  const plain = line
    .replaceAll('sudo ', '')
    .replace(/^raft-p2p /, `exec ${process.execPath} ${BUILD.cli ?? CLI} `)
  return new Running({ command: [...prefix, 'sh', '-ec', `PATH=$PATH:/usr/sbin; ${plain}`], env })
}

/** Returns all that the line prints. With the code null, any exit code will do. */
export async function paste(
  machine: Pick<NatMachine, 'prefix' | 'env'>,
  line: string,
  code: number | null = 0,
): Promise<string> {
  const running = launch(machine, line)
  const exit = await running.ended()
  assert.is(exit.code, code ?? exit.code, `${line}: ${running.tail()}`)
  return running.stdout + running.stderr
}

export async function untilFindings(
  node: NodeProcess,
  holds: (findings: readonly Finding[]) => boolean,
): Promise<void> {
  let findings: readonly Finding[] = []
  const look = async (): Promise<boolean> => {
    findings = diagnose(await node.status()).findings
    return holds(findings) || sleep(500, false)
  }
  const what = (): string => `${holds}: ${JSON.stringify(findings)}\n${node.running.tail()}`
  await eventually(what, look, 1.5 * DEADLINE_MS)
}
