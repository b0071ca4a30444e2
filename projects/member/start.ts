/** One start of a project's containers on the primary. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { SYSTEM_CLOCK } from '../../client/coordination/clock.ts'
import { linkedSignal } from '../../client/signals.ts'
import { durationText } from '../../diagnosis/finding.ts'
import { answers, type Probe, START_MS_MAX, untilHung } from '../../volumes/health.ts'
import type { Site } from '../../volumes/launcher.ts'
import { execute } from '../docker.ts'
import { composeFileOf, envFileOf } from './compose-file.ts'
import { Containers, Unhealthy } from './containers.ts'
import type { Engine } from './engine.ts'
import { Fence, START_LABEL, sweep } from './fence.ts'
import { unpackSeeds } from './unpack.ts'
import type { Runnable } from './versions.ts'

export interface StartParts {
  readonly engine: Engine
  /** The project's name in Docker. */
  readonly owner: string
  /** The folder of the fences. */
  readonly starts: string
  readonly site: Site
  readonly wanted: Runnable
  /** Aborts when the containers are to stop in good order. */
  readonly stop: AbortSignal
  readonly stopMs: number
  /** Whether they must show that they are healthy before `ready`. */
  readonly isUnproven: boolean
  readonly ready: (containers: Containers) => Promise<void>
  readonly print: ConstructorParameters<typeof Containers>[3]
}

const POLL_MS = { starting: 250, serving: 2000 }
/** A container without a health check counts as healthy when it has run this long. */
const PROOF_MS = 3000

/**
 * Resolves after the stop. Throws Unhealthy if the containers fail, and else if the machine does.
 */
export async function runContainers(parts: StartParts): Promise<void> {
  const { engine, owner, starts, site, wanted, stop } = parts
  const { description, images, files } = wanted.code
  await sweep(starts, owner)
  await using fence = new Fence(starts, owner, site.term.lease)
  const killing = linkedSignal(site.term.ended, fence.ended)
  const ending = linkedSignal(stop, killing.signal)
  const { signal } = ending
  const compose = composeOf(fence)
  let containers: Containers | undefined
  try {
    await fence.mount(site.session)
    const pins = new Map<string, string>()
    const file = composeFileOf(description, {
      ...{ owner, images, files, variables: wanted.variables, id: fence.id, volume: fence.volume },
      isPatient: wanted.trial === null,
      labels: { [START_LABEL]: fence.id },
      pin: (path) => pins.getOrInsertComputed(path, () => fence.pinned(pins.size)),
    })
    writeFileSync(join(fence.mounts, 'compose.json'), JSON.stringify(file))
    writeFileSync(
      join(fence.mounts, 'variables'),
      envFileOf({ ...description.variables, ...wanted.variables }),
    )
    const blame = async ({ message }: Error): Promise<never> => {
      await engine.ask('GET', '/_ping', undefined, signal)
      throw new Unhealthy(`does not start: ${message}`)
    }
    await unpackSeeds(site.term.store, description.seeds, fence.volume, signal).catch((error) =>
      ['docker', 'bad-file'].includes(error.code) ? blame(error) : Promise.reject(error),
    )
    await fence.pin([...pins.keys()]).catch(blame)
    await compose(['up', '--no-start', '--pull', 'never'], signal).catch(blame)
    const filters = encodeURIComponent(JSON.stringify({ label: [`${START_LABEL}=${fence.id}`] }))
    const made = await engine.ask<{ Id: string }[]>(
      'GET',
      `/containers/json?all=1&filters=${filters}`,
      undefined,
      signal,
    )
    const ids = made.map(({ Id }) => Id)
    fence.enclose(ids)
    containers = new Containers(engine, description.model, ids, parts.print)
    await untilUp(
      containers,
      compose(['up', '--detach', '--no-recreate', '--pull', 'never'], signal),
      signal,
    ).catch(blame)
    const [port = 0] = containers.ports
    const probe =
      description.health === null ? null : { targets: containers, port, path: description.health }
    if (parts.isUnproven)
      await untilHealthy(containers, probe, wanted.started?.codeOf !== wanted.code.codeOf, signal)
    signal.throwIfAborted()
    await parts.ready(containers)
    await watch(containers, probe, site, signal)
  } catch (error) {
    if (!stop.aborted) throw killing.signal.reason ?? error
  } finally {
    ending.abort()
    // A database that is stopped in good order needs no recovery at its next start.
    const late = setTimeout(() => killing.abort(), parts.stopMs)
    if (containers !== undefined) await compose(['stop'], killing.signal).catch(() => {})
    clearTimeout(late)
    killing.abort()
    await containers?.lastLines()
  }
}

/** Compose gets no variable of the supervisor, and dies with it. */
function composeOf({
  mounts,
}: Fence): (args: readonly string[], signal: AbortSignal) => Promise<string> {
  const env = Object.fromEntries(
    Object.entries(process.env).filter(([name]) => /^(PATH|HOME|DOCKER_\w+)$/.test(name)),
  )
  const files = ['--file', join(mounts, 'compose.json'), '--env-file', join(mounts, 'variables')]
  const command = [
    'setpriv',
    '--pdeathsig',
    'KILL',
    'docker',
    'compose',
    '--progress',
    'quiet',
    ...files,
  ]
  return (args, signal) => execute([...command, ...args], { env, signal, cwd: '/' })
}

/** Compose waits for the conditions of `depends_on`. Meanwhile the output is read. */
async function untilUp(
  containers: Containers,
  up: Promise<unknown>,
  signal: AbortSignal,
): Promise<void> {
  const waiting = linkedSignal(signal)
  const ageMs = SYSTEM_CLOCK.measure()
  void up.catch(() => {}).finally(() => waiting.abort())
  while (!waiting.signal.aborted) {
    if (ageMs() > START_MS_MAX)
      throw new Error(`a service still waits for another after ${durationText(START_MS_MAX)}`)
    await SYSTEM_CLOCK.wait(POLL_MS.starting, waiting.signal)
    await containers.refresh(signal)
  }
  await up
}

async function untilHealthy(
  containers: Containers,
  probe: Probe | null,
  isNew: boolean,
  signal: AbortSignal,
): Promise<void> {
  for (const ageMs = SYSTEM_CLOCK.measure(); ; await SYSTEM_CLOCK.wait(POLL_MS.starting, signal)) {
    await containers.tend(isNew, signal)
    const lack = await lackOf(containers, probe)
    if (lack === null) return
    if (ageMs() > START_MS_MAX) throw new Unhealthy(`${lack} after ${durationText(START_MS_MAX)}`)
  }
}

async function lackOf(containers: Containers, probe: Probe | null): Promise<string | null> {
  if (containers.wellMs < PROOF_MS) return 'is not healthy'
  const deaf = await containers.deafService()
  if (deaf !== undefined) return `has a service, ${deaf}, that listens on none of its ports`
  return probe === null || (await answers(probe)) ? null : `does not answer ${probe.path}`
}

async function watch(
  containers: Containers,
  probe: Probe | null,
  { gate }: Site,
  signal: AbortSignal,
): Promise<never> {
  const tending = async (): Promise<never> => {
    for (; ; await SYSTEM_CLOCK.wait(POLL_MS.serving, signal)) await containers.tend(false, signal)
  }
  const probing = async (one: Probe): Promise<never> => {
    throw new Unhealthy((await untilHung(one, gate, signal))?.how)
  }
  return Promise.race([tending(), ...(probe === null ? [] : [probing(probe)])])
}
