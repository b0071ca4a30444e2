/** Fetches the images and files of a version ahead, so that a takeover needs no registry. */

import fs from 'node:fs'
import { BlockList, isIP } from 'node:net'
import { networkInterfaces } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { CommandError } from '../../base/command-error.ts'
import type { Client } from '../../client/client.ts'
import { type BlobId, loadBlob } from '../../functions/store/blobs.ts'
import { type LoadPiece, openerOf } from '../../functions/store/project.ts'
import type { FunctionRecord } from '../../functions/store/record.ts'
import {
  type Description,
  descriptionOf,
  type Image,
  type Model,
  type SavedImage,
} from '../description.ts'
import { docker, execute, inspectImage, platformOf } from '../docker.ts'
import { isWithin } from '../places.ts'
import { refusalsOf } from '../policy.ts'
import type { Surroundings } from './compose-file.ts'

export interface Prepared extends Pick<Surroundings, 'images' | 'files'> {
  readonly codeOf: number
  /** It names the version's content. */
  readonly id: string
  readonly description: Description
}

export interface PrepareParts {
  readonly client: Client
  /** The project's name in Docker. */
  readonly owner: string
  /** It has a folder for each version. */
  readonly folder: string
  readonly platform: string
  readonly allowed: readonly string[]
  readonly signal: AbortSignal
}

/** The files are written by root, so they get no setuid or setgid bit. */
const KEPT_MODE = 0o1777

export const idOf = ({ bundle }: FunctionRecord): string => `${bundle?.hash.slice(0, 12)}`

/** Throws CommandError with the reason why this machine cannot run the version. */
export async function prepare(parts: PrepareParts, record: FunctionRecord): Promise<Prepared> {
  const { client, owner, allowed, platform } = parts
  const description = await descriptionOf(client, record)
  const [refusal] = refusalsOf(description.model, allowed)
  if (refusal !== undefined)
    throw new CommandError(
      'not-permitted',
      `${refusal.problem}${refusal.consent ? `, and --containers-allow lacks ${refusal.consent}` : ''}`,
    )
  requireOwnSubnets(description.model)
  const id = idOf(record)
  const open = openerOf(record, (piece) => loadBlob(client, record.name, piece))
  const images: Record<string, Prepared['images'][string]> = {}
  const fetched = new Map<string, string>()
  for (const [at, service] of Object.keys(description.model.services).entries()) {
    const image = description.images[service] as Image
    const tag = fetched.getOrInsert(JSON.stringify(image), `raft-p2p/${owner}:${id}-${at}`)
    const facts = await inspectImage(tag).catch(async () => {
      await fetchImage(parts, open, { service, image, tag })
      return inspectImage(tag)
    })
    if (platformOf(facts) !== platform) throw lacking(service, platform)
    images[service] = { tag, volumes: Object.keys(facts.Config?.Volumes ?? {}) }
  }
  const files = join(parts.folder, id)
  if (!fs.existsSync(files)) await writeFiles(open, description, files)
  return { codeOf: record.codeOf, id, description, images, files }
}

/** Removes the files and images of all other versions. An image that is in use stays. */
export async function forgetAllBut(
  { owner, folder }: Pick<PrepareParts, 'owner' | 'folder'>,
  ids: readonly string[],
): Promise<void> {
  for (const name of fs.existsSync(folder) ? fs.readdirSync(folder) : [])
    if (!ids.includes(name)) await fs.promises.rm(join(folder, name), { recursive: true })
  const tags = await docker([
    'image',
    'ls',
    '--format',
    '{{.Repository}}:{{.Tag}}',
    `raft-p2p/${owner}`,
  ])
  for (const tag of tags
    .split('\n')
    .filter((one) => one && !ids.some((id) => one.includes(`:${id}-`)))) {
    const { RepoTags, RepoDigests } = await inspectImage(tag)
    await docker(['image', 'rm', tag, ...(RepoTags.length === 1 ? RepoDigests : [])]).catch(
      () => {},
    )
  }
}

/** Docker would route such a subnet to the project, and so cut the member off. */
function requireOwnSubnets({ networks = {} }: Model): void {
  const own = Object.entries(networkInterfaces()).flatMap(([name, all = []]) =>
    /^(br-[\da-f]{12}|veth.*)$/.test(name) ? [] : all,
  )
  for (const { ipam } of Object.values(networks))
    for (const { subnet = '' } of (ipam as { config?: { subnet?: string }[] } | undefined)
      ?.config ?? []) {
      const found = own.find(({ cidr }) => covers(subnet, `${cidr}`) || covers(`${cidr}`, subnet))
      if (found)
        throw new CommandError(
          'unsafe',
          `its subnet ${subnet} overlaps the machine's network ${found.cidr}`,
        )
    }
}

function covers(subnet: string, other: string): boolean {
  const [address = '', prefix] = subnet.split('/')
  const [inner = ''] = other.split('/')
  if (isIP(address) === 0 || isIP(address) !== isIP(inner)) return false
  const family = isIP(address) === 4 ? 'ipv4' : 'ipv6'
  const list = new BlockList()
  list.addSubnet(address, Number(prefix), family)
  return list.check(inner, family)
}

function lacking(service: string, platform: string): CommandError {
  return new CommandError('unsupported', `${service} has no image for ${platform}`)
}

/** The tag keeps `docker image prune` from removing the image. */
async function fetchImage(
  { folder, platform, signal }: PrepareParts,
  open: LoadPiece,
  {
    service,
    image,
    tag,
  }: { readonly service: string; readonly image: Image; readonly tag: string },
): Promise<void> {
  if ('saved' in image) {
    const saved = image.saved[platform]
    if (saved === undefined) throw lacking(service, platform)
    return load(open, saved, { tag, scratch: join(folder, 'image'), signal })
  }
  await inspectImage(image.pulled)
    .catch(() => docker(['pull', '--quiet', '--', image.pulled], { signal }))
    .catch(({ message }: Error) => {
      if (message.includes('no matching manifest')) throw lacking(service, platform)
      throw new CommandError('docker', `the image of ${service} cannot be pulled: ${message}`)
    })
  await docker(['tag', '--', image.pulled, tag])
}

/** The manifest is written here, so that a version cannot take the name of another image. */
async function load(
  open: LoadPiece,
  { config, layers }: SavedImage,
  {
    tag,
    scratch,
    signal,
  }: { readonly tag: string; readonly scratch: string; readonly signal: AbortSignal },
): Promise<void> {
  fs.mkdirSync(scratch, { recursive: true })
  try {
    const Layers = layers.map((_, at) => `${at}.tar`)
    for (const [at, pieces] of layers.entries())
      await writePieces(open, pieces, join(scratch, `${Layers[at]}`))
    await writePieces(open, config, join(scratch, 'config.json'))
    fs.writeFileSync(
      join(scratch, 'manifest.json'),
      JSON.stringify([{ Config: 'config.json', RepoTags: [tag], Layers }]),
    )
    await execute(['tar', '-cf', '-', '-C', scratch, 'manifest.json', 'config.json', ...Layers], {
      output: (input) => docker(['load', '--quiet'], { input, signal }),
    })
  } finally {
    await fs.promises.rm(scratch, { recursive: true })
  }
}

async function writePieces(
  open: LoadPiece,
  pieces: readonly BlobId[],
  path: string,
): Promise<void> {
  await pipeline(
    async function* () {
      for (const piece of pieces) yield await open(piece)
    },
    fs.createWriteStream(path, { flush: true }),
  )
}

/** No entry may lie outside the folder, or behind a link. */
async function writeFiles(open: LoadPiece, { files }: Description, folder: string): Promise<void> {
  const root = `${folder}.new`
  await fs.promises.rm(root, { recursive: true, force: true })
  fs.mkdirSync(root, { recursive: true })
  const links: string[] = []
  for (const [name, entry] of Object.entries(files)) {
    const path = resolve(root, name)
    if (!isWithin(path, root) || links.some((link) => isWithin(path, link)))
      throw new CommandError(
        'not-permitted',
        `the file ${name} must lie in the project, but is outside or behind a link`,
      )
    fs.mkdirSync('link' in entry || entry.pieces ? dirname(path) : path, { recursive: true })
    if ('link' in entry) {
      fs.symlinkSync(entry.link, path)
      links.push(path)
      continue
    }
    if (entry.pieces) await writePieces(open, entry.pieces, path)
    fs.chownSync(path, entry.uid, entry.gid)
    fs.chmodSync(path, entry.mode & KEPT_MODE)
  }
  fs.renameSync(root, folder)
}
