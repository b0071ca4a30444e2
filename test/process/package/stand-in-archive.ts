/** Makes an archive with the real launcher and layout around other contents, without a registry. */
import { chmodSync, cpSync } from 'node:fs'
import { join } from 'node:path'
import { run, sha256Of } from '../../../scripts/archives/programs.ts'
import { ROOT } from '../../support/process/harness.ts'
import { writeFiles } from '../../support/project-files.ts'

/** Packs `folder`/top, which has `runtime/node`, and returns the path of the archive. */
export function standInArchive(folder: string, arch: string = process.arch): string {
  writeFiles(folder, { 'top/runtime/platform': `linux-${arch}\n` })
  cpSync(join(ROOT, 'scripts/archives/launcher.sh'), join(folder, 'top/bin/raft-p2p'))
  chmodSync(join(folder, 'top/runtime/node'), 0o755)
  const path = join(folder, 'an archive.tar.gz')
  run(folder, 'tar', '-I', 'gzip -1', '-cf', path, 'top')
  writeFiles(folder, { SHA256SUMS: `${sha256Of(path)}  an archive.tar.gz\n` })
  return path
}
