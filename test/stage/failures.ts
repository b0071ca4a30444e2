/**
 * Ten failures, each caused from outside in a cluster of real processes, and each mended as its
 * finding says. The operator sits at n2, which is never at fault.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, rmSync, writeFileSync } from 'node:fs'
import { basename } from 'node:path'
import { diagnose, type Finding } from '../../diagnosis/diagnosis.ts'
import type { NodeStatus } from '../../protocol/status.ts'
import { EXPIRED_CERTIFICATE, LOCAL_CERTIFICATE } from '../support/network/certificate.ts'
import { putUntilAcknowledged, Running } from '../support/process/harness.ts'
import { createLab } from '../support/process/netns.ts'
import type { Scene } from './scene.ts'

type Mend = (finding: Finding) => Promise<void>

export interface Failure {
  /** Of the finding that must appear. */
  readonly kind: string
  /** What the machine must have, besides Node. */
  readonly needs?: string
  readonly cause: (scene: Scene) => Promise<Mend>
}

export const FAILURES = {
  'lost-quorum': { kind: 'no-quorum', cause: loseQuorum },
  'full-disk': { kind: 'disk-full', needs: 'root', cause: fillDisk },
  'slow-disk': { kind: 'disk-slow', needs: 'root and strace', cause: slowDisk },
  'one-way-link': { kind: 'link-broken', needs: 'root and iproute2', cause: dropOneWay },
  'wrong-clock': { kind: 'clock-wrong', needs: 'faketime', cause: moveClock },
  'two-clusters': { kind: 'second-cluster', cause: foundSecondCluster },
  'lost-disk': { kind: 'disk-lost', cause: loseDisk },
  'copied-disk': { kind: 'clone', cause: copyDisk },
  'stuck-follower': { kind: 'member-stuck', cause: pauseFollower },
  'expired-certificate': { kind: 'certificate', cause: expireCertificate },
} satisfies Record<string, Failure>

function has(status: NodeStatus, kind: string): boolean {
  return diagnose(status).findings.some((finding) => finding.kind === kind)
}

async function loseQuorum(scene: Scene): Promise<Mend> {
  await scene.found()
  const lost = [scene.node('n1'), scene.node('n3')]
  await Promise.all(lost.map((node) => node.kill()))
  return async () => {
    for (const node of lost) node.restart()
  }
}

async function fillDisk(scene: Scene): Promise<Mend> {
  const directory = scene.directory('n3')
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=200m,mode=700', 'tmpfs', directory])
  scene.atEnd(() => execFileSync('umount', [directory]))
  await scene.found()
  // dd ends with an error when the disk is full.
  spawnSync('dd', ['if=/dev/zero', `of=${directory}/filler`, 'bs=1M'])
  const url = await scene.node('n1').url()
  // The log has room in its segments, and meets the full disk when it needs the next one.
  await scene.until('n2', 'a full log', async (status) => {
    for (let count = 0; count < 8; count++) await putUntilAcknowledged(url, 'k', 'x'.repeat(1e6))
    return has(status, 'disk-full')
  })
  return async () => void execFileSync('mount', ['-o', 'remount,size=1g', directory])
}

async function slowDisk(scene: Scene): Promise<Mend> {
  await scene.found()
  execFileSync('strace', ['-V'])
  const calls = 'pwrite64,pwritev,fsync,fdatasync'
  const delay = ['-e', `trace=${calls}`, '-e', `inject=${calls}:delay_exit=400ms`]
  const strace = new Running({
    command: ['strace', '-f', ...delay, '-p', `${scene.node('n3').pid}`],
  })
  const untilSlow = (isSlow: boolean) =>
    scene.until('n2', `a disk that is slow: ${isSlow}`, async (status) => {
      await scene.write()
      return has(status, 'disk-slow') === isSlow
    })
  await untilSlow(true)
  return async () => {
    await strace.stop()
    await untilSlow(false)
  }
}

async function dropOneWay(scene: Scene): Promise<Mend> {
  const lab = await createLab(3)
  scene.atEnd(() => lab.close())
  for (const [at, { prefix, address }] of lab.hosts.entries()) {
    scene.start(`n${at + 1}`, { prefix, listen: `${address}:7700` })
  }
  await scene.found()
  // n3 sends its packets for n1 to a network card that does not exist. Those of n1 still arrive.
  const toN1 = [lab.hosts[0]?.address ?? '', 'dev', 'eth0']
  lab.exec(2, ['ip', 'neigh', 'replace', ...toN1, 'lladdr', '02:00:00:00:00:99'])
  return async (finding) => {
    await scene.follow('n2', finding, 'leader transfer')
    await scene.until('n3', 'a leader in spite of the link', ({ leaderId }) => leaderId !== null)
    lab.exec(2, ['ip', 'neigh', 'del', ...toN1])
  }
}

async function moveClock(scene: Scene): Promise<Mend> {
  const file = `${scene.directory('etc')}/clock`
  writeFileSync(file, '+0')
  const library = execFileSync('faketime', ['-m', '-f', '+0', 'printenv', 'LD_PRELOAD'])
  const env = {
    LD_PRELOAD: String(library).trim(),
    FAKETIME_TIMESTAMP_FILE: file,
    FAKETIME_CACHE_DURATION: '1',
    FAKETIME_DONT_FAKE_MONOTONIC: '1',
  }
  scene.start('n3', { env })
  await scene.found()
  writeFileSync(file, '+17m')
  return async () => writeFileSync(file, '+0')
}

async function foundSecondCluster(scene: Scene): Promise<Mend> {
  // Under another data root n4 does not see the others, as on a network that is cut off.
  const env = { RAFT_P2P_DATA_ROOT: scene.directory('elsewhere') }
  const alone = scene.start('n4', { env, args: ['--expect', '1'] })
  await Promise.all([scene.found(), alone.ready()])
  await alone.stop()
  scene.start('n4')
  return async (finding) => {
    const invitation = await scene.follow('n2', finding, 'invite')
    await scene.follow('n4', finding, 'rejoin')
    await scene.start('n4', { topic: invitation.trim() }).ready()
  }
}

async function loseDisk(scene: Scene): Promise<Mend> {
  await scene.found()
  await scene.node('n3').kill()
  rmSync(scene.directory('n3'), { recursive: true })
  await scene.start('n3').ready()
  return async (finding) => void (await scene.follow('n2', finding, 'members replace'))
}

async function copyDisk(scene: Scene): Promise<Mend> {
  await scene.found()
  const original = scene.node('n3')
  await original.stop()
  // The lock is a socket, which cannot be copied.
  const filter = (path: string): boolean => !basename(path).startsWith('lock')
  cpSync(scene.directory('n3'), scene.directory('copy'), { recursive: true, filter })
  original.restart()
  await scene.healthy()
  scene.start('copy', { args: ['--name', 'n3'] })
  return async (finding) => {
    await scene.follow('copy', finding, 'rejoin')
  }
}

async function pauseFollower(scene: Scene): Promise<Mend> {
  await scene.found()
  const node = scene.node('n3')
  node.running.signal('SIGSTOP')
  await scene.write()
  return async () => {
    const { stdout } = await scene.run('n3', 'doctor --timeout 1s')
    if (!stdout.includes(`kill -9 ${node.pid}\n`)) throw new Error(`no process id in: ${stdout}`)
    await node.kill()
    node.restart()
  }
}

async function expireCertificate(scene: Scene): Promise<Mend> {
  const files = scene.directory('etc')
  const install = ({ cert, key }: typeof LOCAL_CERTIFICATE): void => {
    writeFileSync(`${files}/cert.pem`, cert)
    writeFileSync(`${files}/key.pem`, key)
  }
  install(LOCAL_CERTIFICATE)
  scene.start('n3', { args: ['--tls-cert', `${files}/cert.pem`, '--tls-key', `${files}/key.pem`] })
  await scene.found()
  install(EXPIRED_CERTIFICATE)
  return async () => install(LOCAL_CERTIFICATE)
}
