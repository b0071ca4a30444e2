/** The actions of `functions` for the program of a volume, which may be a project. */
import { linesSince } from '../../base/files/log-file.ts'
import { advice, onCluster } from '../../base/pure/advice.ts'
import type { NodeLine } from '../../functions/host/logs.ts'
import { presentOf } from '../../functions/store/versions.ts'
import type { Access } from '../../hosting/access.ts'
import { outputOf } from '../../volumes/output.ts'
import { startProgram, stopProgram } from '../../volumes/stopping.ts'
import { VolumeStore } from '../../volumes/store.ts'
import { EXIT, type Invocation, report, switchFlag, warn } from '../command.ts'
import { shownLine, wantedOf } from '../functions/function-logs.ts'
import { onEndingSignal } from '../signals.ts'

/** Says what has this name. An app counts before a volume. */
export async function kindOfName(access: Access, name: string): Promise<'app' | 'project' | 'run'> {
  const { version, bindings } = await presentOf(access, name)
  if (version > 0) return bindings.project ? 'project' : 'app'
  const volume = (await access.client.status()).volumes?.find((one) => one.name === name)
  return volume === undefined || volume.isProject ? 'app' : 'run'
}

export async function printOutput(
  invocation: Invocation,
  access: Access,
  name: string,
): Promise<number> {
  const { sinceMs } = wantedOf(invocation, name)
  const end = switchFlag(invocation, 'follow') ? new AbortController() : undefined
  if (end) onEndingSignal(() => end.abort())
  const batches = outputOf(access, name, end?.signal)
  const stored = linesSince((await batches.next()).value ?? [], sinceMs) as NodeLine[]
  if (stored.length === 0 && (await kindOfName(access, name)) === 'run')
    warn(
      invocation.io,
      "`run` stores no lines that go to a terminal, and none if it has a user's token",
    )
  if (end === undefined) return report(invocation, stored, stored.map(shownLine))
  for (const line of stored) report(invocation, line, [shownLine(line)])
  for await (const lines of batches)
    for (const line of lines) report(invocation, line, [shownLine(line)])
  return EXIT.ok
}

export async function stopVolume(
  invocation: Invocation,
  { client }: Access,
  name: string,
): Promise<number> {
  await stopProgram(new VolumeStore(client, name))
  return report(invocation, { name, isStopped: true }, [
    advice`${name} is stopped. To start it again: ${onCluster(`functions start ${name}`)}`,
  ])
}

/** Returns false if the program was not stopped. */
export function startVolume({ client }: Access, name: string): Promise<boolean> {
  return startProgram(new VolumeStore(client, name))
}
