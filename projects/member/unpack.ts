/** Puts the first data of a project into its mounted volume (../deploy/seeds.ts). */
import { createHash } from 'node:crypto'
import { join, resolve } from 'node:path'
import { CommandError } from '../../base/command-error.ts'
import type { VolumeStore } from '../../volumes/store.ts'
import { SEED_ROOT, type Seed } from '../description.ts'
import { execute } from '../docker.ts'
import { isWithin } from '../places.ts'

const IS_MISSING = '[ "$(realpath -m -- "$1")" = "$1" ] && [ ! -e "$1" ] && echo yes; true'
const UNPACK = 'rm -rf "$1" && mkdir "$1" && tar -xf - --numeric-owner -C "$1"'
const MOVE = 'mkdir -p "$(dirname "$2")" && mv -T "$1/$3" "$2" && rm -rf "$1"'

/** A path appears only with all of its files, so an interrupted start begins that seed again. */
export async function unpackSeeds(
  { client, bucket }: VolumeStore,
  seeds: readonly Seed[],
  volume: string,
  signal: AbortSignal,
): Promise<void> {
  const incoming = join(volume, 'incoming')
  for (const { path, file, sha256 } of seeds) {
    const target = resolve(volume, path)
    if (!isWithin(target, volume) || (await execute(['sh', '-c', IS_MISSING, 'sh', target])) === '')
      continue
    const content = await client.files.get(bucket, file, { signal })
    const hash = createHash('sha256')
    const input = async function* (body: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
      for await (const piece of body) yield hash.update(piece) && piece
    }
    // `tar` may stop reading at its end mark, but the hash needs all bytes.
    if (content !== null)
      await execute(['sh', '-c', `${UNPACK} && cat >/dev/null`, 'sh', incoming], {
        input: input(content.body),
        signal,
      })
    if (hash.digest('hex') !== sha256)
      throw new CommandError(
        'bad-file',
        `the first data of ${path} is missing or changed, so deploy the project again`,
      )
    await execute(['sh', '-c', MOVE, 'sh', incoming, target, SEED_ROOT])
  }
}
