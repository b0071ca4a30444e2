/**
 * `npm run archives`: makes the archives for Linux from the built product, with install.sh and
 * SHA256SUMS. It needs GNU tar. docs/internals/releasing.md describes the flags.
 */
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { VERSION } from '../../options/version.ts'
import { unlistedLibraries } from './inner-libraries.ts'
import { licencesOf } from './licences.ts'
import {
  ARCHITECTURES,
  type Architecture,
  findNode,
  MAKERS_URL,
  NODE_VERSION,
  unpackNode,
} from './node-runtime.ts'
import { npm, pack, run, sha256Of } from './programs.ts'

const HERE = fileURLToPath(new URL('.', import.meta.url))
const ROOT = join(HERE, '../..')
/** `e_machine` in the header of an executable. */
const ELF_MACHINES = { x64: 62, arm64: 183 }

/** Installs the locked dependencies and workerd, and returns their folders. */
function addPackages(root: string, arch: Architecture): string[] {
  const lock = join(root, 'package-lock.json')
  cpSync(join(ROOT, 'package-lock.json'), lock)
  npm(
    root,
    'ci',
    '--omit=dev',
    '--include=optional',
    '--include=peer',
    '--os=linux',
    `--cpu=${arch}`,
    '--libc=glibc',
  )
  const locked = Object.keys(JSON.parse(readFileSync(lock, 'utf8')).packages)
  // Only a program that embeds a node has a use for the other optional peer.
  for (const path of [lock, join(root, 'node_modules/@opentelemetry')])
    rmSync(path, { recursive: true, force: true })
  const packages = locked.filter((one) => one !== '' && existsSync(join(root, one, 'package.json')))
  for (const folder of packages.map((one) => join(root, one, 'prebuilds')).filter(existsSync)) {
    for (const name of readdirSync(folder))
      if (name !== `linux-${arch}`) rmSync(join(folder, name), { recursive: true })
  }
  return packages
}

/** npm leaves out an optional package silently if its download fails. */
function checkExecutables(root: string, arch: Architecture): void {
  for (const [name, program] of [
    ['runtime/node', null],
    [`node_modules/@cloudflare/workerd-linux-${arch.replace('x', '')}/bin/workerd`, 'workerd'],
    [`node_modules/@esbuild/linux-${arch}/bin/esbuild`, 'esbuild'],
  ] as const) {
    const path = join(root, name)
    if (!existsSync(path) || readFileSync(path).readUInt16LE(18) !== ELF_MACHINES[arch])
      throw new Error(`the archive needs ${name} for ${arch}, but has none, or another one`)
    const unlisted = program === null ? [] : unlistedLibraries(program, readFileSync(path))
    if (unlisted.length > 0)
      throw new Error(
        `inner-libraries.ts must list what ${name} holds, but lacks ${unlisted.join(', ')}`,
      )
    chmodSync(path, 0o755)
  }
}

async function build(work: string): Promise<void> {
  const { values: flags } = parseArgs({
    options: {
      arch: { type: 'string' },
      out: { type: 'string', default: join(ROOT, 'archives') },
      'node-from': { type: 'string', default: MAKERS_URL },
      'node-version': { type: 'boolean' },
      fast: { type: 'boolean' },
    },
  })
  if (flags['node-version']) {
    console.log(NODE_VERSION)
    return
  }
  const wanted = ARCHITECTURES.filter((one) => one === (flags.arch ?? one))
  if (wanted.length === 0) throw new Error(`--arch must be x64 or arm64, but is "${flags.arch}"`)
  const out = resolve(flags.out)
  const nameOf = (arch: Architecture): string => `raft-p2p-${VERSION}-linux-${arch}`
  let product: string | undefined
  for (const arch of wanted) {
    const root = join(work, nameOf(arch))
    const file = `${nameOf(arch)}.tar.gz`
    const node = await findNode(flags['node-from'], work, arch)
    unpackNode(node, join(root, 'runtime'))
    writeFileSync(join(root, 'runtime/platform'), `linux-${arch}\n`)
    product ??= pack(work, ROOT)
    run(root, 'tar', '-xzof', product, '--strip-components=1')
    writeFileSync(join(root, 'LICENSES.txt'), licencesOf(root, addPackages(root, arch)))
    checkExecutables(root, arch)
    cpSync(join(HERE, 'launcher.sh'), join(root, 'bin/raft-p2p'))
    chmodSync(join(root, 'bin/raft-p2p'), 0o755)
    // Nothing of the building user, umask or clock gets into the archive.
    const neutral =
      '--sort=name --owner=0 --group=0 --numeric-owner --mode=go=u-w --mtime=@1000000000'
    run(
      work,
      'tar',
      ...neutral.split(' '),
      '-I',
      `gzip -n -${flags.fast ? 1 : 6}`,
      '-cf',
      file,
      nameOf(arch),
    )
    cpSync(join(work, file), join(out, file))
    rmSync(root, { recursive: true })
    console.log(join(out, file))
  }
  cpSync(join(HERE, 'install.sh'), join(out, 'install.sh'))
  const sums = [...ARCHITECTURES.map((arch) => `${nameOf(arch)}.tar.gz`), 'install.sh']
    .filter((name) => existsSync(join(out, name)))
    .map((name) => `${sha256Of(join(out, name))}  ${name}\n`)
  writeFileSync(join(out, 'SHA256SUMS'), sums.join(''))
}

const work = mkdtempSync(join(tmpdir(), 'raft-p2p-archives-'))
try {
  await build(work)
} catch (error) {
  console.error((error as Error).message)
  process.exitCode = 1
} finally {
  rmSync(work, { recursive: true, force: true })
}
