/**
 * npm's scripts `prepare`, `prepack` and `postpack`. npm links to a folder without building it, and
 * reports success although there is no command. It then runs only `prepare`, which builds npm's own
 * clone of a git URL, and refuses a user's folder that is not built. This file is JavaScript,
 * because no dependency may be installed yet.
 */
import { execFileSync } from 'node:child_process'
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'

const manifest = readFileSync('package.json', 'utf8')
const { name, bin } = JSON.parse(manifest)
/** npm sets this only when it installs or packs the folder, and not for `npm ci` inside it. */
const isDependency = process.env.npm_package_resolved !== undefined
/** npm sets this in its temporary clone of a git URL. */
const gitUrl = process.env._PACOTE_NO_PREPARE_?.split('\n').at(-1)

/**
 * npm warns of `prepare` as an install script, so the packed manifest has it under another name.
 *
 * @param {boolean} isHidden
 * @returns {void}
 */
function hidePrepare(isHidden) {
  const key = isHidden ? '"prepare:checkout":' : '"prepare":'
  writeFileSync('package.json', manifest.replace(/"prepare(:checkout)?":/, key))
}

/**
 * In a global install of a git URL, npm 11 passes `--global` on to the `npm install` in its
 * temporary clone. That installs no dependencies, and replaces the package's new folder with a link
 * to the clone, which npm is about to delete. This puts an empty folder back, and builds the clone.
 *
 * npm unpacks a package with `bundleDependencies` before any other. Without that field in
 * package.json, the link would also replace the dependencies that are unpacked by then.
 *
 * @returns {void}
 */
function buildForGlobalInstall() {
  const { npm_package_resolved: _, npm_config_global_prefix: prefix = '', ...env } = process.env
  const folder = join(prefix, 'lib/node_modules', name)
  const isLink = lstatSync(folder, { throwIfNoEntry: false })?.isSymbolicLink()
  if (isLink && existsSync(folder) && realpathSync(folder) === realpathSync('.')) {
    unlinkSync(folder)
    mkdirSync(folder)
  }
  const local = { ...env, npm_config_global: 'false', npm_config_location: 'project' }
  for (const words of [
    ['ci', '--include=dev', '--ignore-scripts'],
    ['run', 'build'],
  ])
    execFileSync(process.execPath, [`${env.npm_execpath}`, ...words], {
      env: local,
      stdio: 'inherit',
    })
  hidePrepare(true)
}

const event = process.env.npm_lifecycle_event
if (event !== 'prepare') hidePrepare(event === 'prepack')
else if (isDependency && !existsSync(bin[name])) {
  if (gitUrl !== undefined) buildForGlobalInstall()
  else {
    console.error(
      `${name} must be built first, but ${process.cwd()} has no ${bin[name]}. Run "npm ci" in that folder, and then this command again.`,
    )
    process.exitCode = 1
  }
} else if (!isDependency && gitUrl !== undefined) {
  // npm packs its temporary clone without `prepack`.
  hidePrepare(true)
}
