/**
 * Fixes the images of a version, so that every member runs the same. A tag becomes its digest. An
 * image that is built here, or has `pull_policy: never`, travels with the version.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { CommandError } from '../../base/command-error.ts'
import type { Image, Model, SavedImage } from '../description.ts'
import { docker, execute, type ImageFacts, inspectImage, platformOf } from '../docker.ts'
import type { ProjectFolder } from './folder.ts'
import type { Pieces } from './pieces.ts'

export interface ImageJob {
  readonly folder: ProjectFolder
  /** The model with its builds. */
  readonly local: Model
  /** Those of the members. */
  readonly platforms: readonly string[]
  readonly pieces: Pieces
  readonly progress: (text: string) => void
}

/** Returns the images by service, and the facts of one that travels. */
export async function imagesOf(
  job: ImageJob,
): Promise<{ images: Record<string, Image>; facts?: ImageFacts }> {
  const { folder, local, platforms, progress } = job
  const services = Object.entries(local.services).map(([name, service]) => ({
    name,
    image: service.image ?? `${local.name}-${name}`,
    isOwn: service.build !== undefined || service.pull_policy === 'never',
  }))
  const own = new Map(
    services
      .filter(({ isOwn }) => isOwn)
      .map(({ image }) => [image, {} as Record<string, SavedImage>]),
  )
  const digests = await digestsOf(
    folder,
    services.filter(({ image }) => !own.has(image)),
  )
  let facts: ImageFacts | undefined
  for (const platform of own.size === 0 ? [] : platforms) {
    if (Object.values(local.services).some(({ build }) => build !== undefined)) {
      const env = { ...process.env, DOCKER_DEFAULT_PLATFORM: platform }
      await folder
        .compose(local, ['--profile', '*', 'build'], {
          env,
          progress,
          output: async (out) => {
            for await (const piece of out) progress(`${piece}`)
          },
        })
        .catch(({ message }: Error) => {
          throw new CommandError('build', `the build for ${platform} has failed: ${message}`)
        })
    }
    for (const [image, saved] of own) {
      facts = await inspectImage(image)
      if (platformOf(facts) === platform) saved[platform] = await save(facts.Id, job.pieces)
    }
  }
  const images = services.map(({ name, image }) => {
    const saved = own.get(image)
    return [name, saved ? { saved } : { pulled: `${digests.services[name]?.image}` }]
  })
  return { images: Object.fromEntries(images), ...(facts && { facts }) }
}

async function digestsOf(
  folder: ProjectFolder,
  wanted: readonly Readonly<Record<'name' | 'image', string>>[],
): Promise<Pick<Model, 'services'>> {
  const services = Object.fromEntries(wanted.map(({ name, image }) => [name, { image }]))
  if (wanted.length === 0) return { services }
  const printed = await folder
    .compose({ services }, ['config', '--format', 'json', '--resolve-image-digests'])
    .catch(({ message }: Error) => {
      throw new CommandError(
        'docker',
        `each image needs its digest from the registry: ${message}`,
        'Check its name, and that Docker runs here. For an image that only this machine has, add `pull_policy: never`',
      )
    })
  return JSON.parse(printed)
}

async function save(id: string, pieces: Pieces): Promise<SavedImage> {
  const folder = mkdtempSync(join(pieces.scratch, 'image-'))
  await docker(['save', id], {
    output: (input) => execute(['tar', '-xf', '-', '-C', folder], { input }),
  })
  const [{ Config, Layers }] = JSON.parse(readFileSync(join(folder, 'manifest.json'), 'utf8'))
  const layers = []
  for (const layer of Layers) layers.push(await pieces.addFile(join(folder, layer)))
  const config = await pieces.addFile(join(folder, Config))
  rmSync(folder, { recursive: true })
  return { config, layers }
}
