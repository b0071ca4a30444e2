/** Puts Node into an archive, from a file whose checksum is checked. */
import { mkdirSync, readFileSync, renameSync, rmdirSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { pack, run, sha256Of } from './programs.ts'

export const NODE_VERSION = '26.15.1'
export const MAKERS_URL = 'https://nodejs.org/dist'
const SUMS = 'SHASUMS256.txt'
/** The SHA-256 of the packages node-linux-ARCH. Node's makers do not publish these. */
const REGISTRY_SUMS = {
  x64: '0a2a8cf5423a174f6b6832fcfae65de4b15e2d332a35f1e79891205103406807',
  arm64: '83c9e67fd4f50c9e8b19799edd37ed43377b432fcc9f876820c8842706cc4c6c',
}

export type Architecture = keyof typeof REGISTRY_SUMS
export const ARCHITECTURES = Object.keys(REGISTRY_SUMS) as Architecture[]

export interface NodeSource {
  readonly path: string
  /** The one folder in that file. */
  readonly top: string
  readonly sha256: string
}

const topOf = (arch: Architecture): string => `node-v${NODE_VERSION}-linux-${arch}`

/** `from` is the value of `--node-from`. Downloads go into `work`. */
export async function findNode(
  from: string,
  work: string,
  arch: Architecture,
): Promise<NodeSource> {
  if (from === 'npm') return fromRegistry(work, arch)
  if (!/^https?:\/\//.test(from)) return fromMakers(resolve(from), arch)
  for (const name of [SUMS, `${topOf(arch)}.tar.gz`])
    writeFileSync(
      join(work, name),
      await download(`${from.replace(/\/$/, '')}/v${NODE_VERSION}/${name}`),
    )
  return fromMakers(work, arch)
}

async function download(url: string): Promise<Uint8Array> {
  try {
    const response = await fetch(url)
    if (!response.ok) throw new Error(`status ${response.status}`)
    return new Uint8Array(await response.arrayBuffer())
  } catch (error) {
    const { message, cause } = error as Error & { cause?: NodeJS.ErrnoException }
    throw new Error(
      `the archive needs ${url}, but its download failed: ${cause?.code ?? message}\n` +
        `Name a mirror with --node-from URL, or a folder that has Node's .tar.gz files and ${SUMS} with --node-from DIR.\n` +
        "Or take a third party's copy of Node from the npm registry: npm run archives -- --node-from npm",
    )
  }
}

function fromRegistry(work: string, arch: Architecture): NodeSource {
  const path = pack(work, `node-linux-${arch}@${NODE_VERSION}`)
  return { path, top: 'package', sha256: REGISTRY_SUMS[arch] }
}

/** `folder` has the files of a release of Node under their own names, with SHASUMS256.txt. */
export function fromMakers(folder: string, arch: Architecture): NodeSource {
  const top = topOf(arch)
  const sums = join(folder, SUMS)
  const name = `${top}.tar.gz`
  const line = readFileSync(sums, 'utf8')
    .split('\n')
    .find((one) => one.endsWith(`  ${name}`))
  if (line === undefined) throw new Error(`${sums} must list ${name}, but does not`)
  return { path: join(folder, name), top, sha256: line.slice(0, 64) }
}

/** Writes `node` and its `LICENSE` into `folder`. */
export function unpackNode({ path, top, sha256 }: NodeSource, folder: string): void {
  const found = sha256Of(path)
  if (found !== sha256) throw new Error(`the SHA-256 of ${path} must be ${sha256}, but is ${found}`)
  mkdirSync(folder, { recursive: true })
  run(folder, 'tar', '-xzof', path, '--strip-components=1', `${top}/bin/node`, `${top}/LICENSE`)
  renameSync(join(folder, 'bin/node'), join(folder, 'node'))
  rmdirSync(join(folder, 'bin'))
}
