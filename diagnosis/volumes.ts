/** What `status` says about the volumes of `run`. */
import { onCluster } from '../base/pure/advice.ts'
import type { NodeStatus, VolumeStatus } from '../protocol/status.ts'
import { durationText, type Finding, finding, listed, sizeText, step } from './finding.ts'

const BEHIND_MS_MAX = 30_000
const OPT_IN = step(
  'Let more members run projects, with the flag --containers of `service install`',
)

export function volumeText(volume: VolumeStatus): string {
  const { name, primary, replicas, sizeBytes } = volume
  if (primary === null && replicas.length === 0)
    return `${name}: runs nowhere, and the cluster keeps its files`
  const others = replicas.map(
    ({ machine, behindMs }) =>
      `${machine}${behindMs > 0 ? ` (${durationText(behindMs)} behind)` : ''}`,
  )
  const parts = [
    ...(volume.isStopped ? ['stopped'] : []),
    ...(sizeBytes === null ? [] : [sizeText(sizeBytes)]),
    primary === null ? 'no primary' : `primary ${primary}`,
    others.length === 0 ? 'no replica' : `replica${others.length > 1 ? 's' : ''} ${listed(others)}`,
  ]
  return `${name}: ${parts.join(', ')}`
}

/** A drill starts no program, and without a leader the keys of dead machines do not expire. */
export function volumeFindings({
  volumes = [],
  isDrill,
  leaderId,
  members,
}: NodeStatus): Finding[] {
  if (isDrill || leaderId === null) return []
  return volumes.flatMap((one) => [
    ...(one.isStopped
      ? []
      : [...machineFindings(one, members.length > 1), ...failureFindings(one)]),
    ...unfitFindings(one),
    ...roomFindings(one),
    ...portFindings(one),
    ...lagFindings(one),
    ...strayFindings(one),
  ])
}

function machineFindings(
  { name, primary, replicas, isProject, isLeftOver, cramped }: VolumeStatus,
  hasOthers: boolean,
): Finding[] {
  const count = replicas.length + Number(primary !== null)
  if (count > 1 || (count === 1 && cramped !== undefined)) return []
  if (count === 0) {
    const remove = step(
      'Or, if you no longer need its files, remove it',
      onCluster(`volumes remove ${name}`),
    )
    const steps = isLeftOver
      ? [step('Deploy the project again'), remove]
      : isProject
        ? [step('Start the service raft-p2p-containers on its members, or read its log'), OPT_IN]
        : [step('Start the program again on its machines, with the same line as before'), remove]
    const problem = isLeftOver
      ? `The project ${name} is removed, but its volume stays.`
      : `No machine runs the program of the volume ${name}.`
    return [finding('volume-down', { subject: name, problem, steps })]
  }
  return [
    finding('volume-no-replica', {
      subject: name,
      severity: hasOthers ? 'warning' : 'notice',
      problem: `Only ${primary ?? replicas[0]?.machine} runs the volume ${name}, so no machine can take over.`,
      steps: [
        isProject ? OPT_IN : step('Start the program on another machine too, with the same line'),
      ],
    }),
  ]
}

function failureFindings({ name, failures }: VolumeStatus): Finding[] {
  if (failures.length === 0) return []
  const causes = failures.map(({ machine, failure }) => `On ${machine}, ${failure}.`)
  const steps = [
    step('Read its output', onCluster(`functions logs ${name}`)),
    step(
      'If its files are at fault, see what an undo would do',
      onCluster(`undo volume ${name} --dry-run`),
    ),
  ]
  const problem = `The program of the volume ${name} keeps failing. ${causes.join(' ')}`
  return [finding('volume-failing', { subject: name, problem, steps })]
}

function unfitFindings({ name, unfit = [] }: VolumeStatus): Finding[] {
  if (unfit.length === 0) return []
  const causes = unfit.map(({ machine, reason }) => `On ${machine}, ${reason}.`)
  const problem = `Not every member that runs containers is a replica of the project ${name}. ${causes.join(' ')}`
  const steps = [
    step('Remove the cause on that machine, or change the project and deploy it again'),
  ]
  return [finding('project-unfit', { subject: name, problem, steps })]
}

function roomFindings({ name, cramped = [] }: VolumeStatus): Finding[] {
  if (cramped.length === 0) return []
  const causes = cramped.map(({ machine, lackBytes }) => `${machine} lacks ${sizeText(lackBytes)}.`)
  const problem = `The volume ${name} does not fit on every disk, so not every machine can take over. ${causes.join(' ')}`
  const steps = [step('Free that much space on that machine. It then becomes a replica by itself')]
  return [finding('volume-no-room', { subject: name, problem, steps })]
}

function portFindings({ name, unserved = [] }: VolumeStatus): Finding[] {
  if (unserved.length === 0) return []
  const causes = unserved.map(({ machine, reason }) => `On ${machine}, ${reason}.`)
  const problem = `Not every member serves the ports of the project ${name}. ${causes.join(' ')}`
  const steps = [step('Free that port, or publish another one and deploy again')]
  return [finding('project-port-in-use', { subject: name, problem, steps })]
}

function lagFindings({ name, replicas }: VolumeStatus): Finding[] {
  const causes = replicas
    .filter(({ behindMs, problem }) => behindMs >= BEHIND_MS_MAX || problem !== undefined)
    .map(({ machine, behindMs, problem }) =>
      problem === undefined
        ? `${machine} is ${durationText(behindMs)} behind.`
        : `${machine} cannot fetch it: ${problem}.`,
    )
  if (causes.length === 0) return []
  const problem = `A replica of the volume ${name} is not current, and would be slow to take over. ${causes.join(' ')}`
  const steps = [
    step("Check that machine's disk and line. A new replica needs time for its first copy"),
  ]
  return [finding('volume-replica-behind', { subject: name, problem, steps })]
}

function strayFindings({ name, strays = [] }: VolumeStatus): Finding[] {
  if (strays.length === 0) return []
  const places = strays.map(({ machine, path }) => `${path} on ${machine}`)
  const problem = `Another process than the program has written into the folder of the volume ${name}, so ${listed(places)} ${places.length > 1 ? 'are' : 'is'} not replicated.`
  const steps = [
    step(
      'Delete such files, or move them away. Only the program and its children can write into the volume',
    ),
  ]
  return [finding('volume-stray-files', { subject: name, problem, steps })]
}
