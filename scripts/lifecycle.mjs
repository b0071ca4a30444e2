/**
 * npm's scripts `prepare`, `prepack` and `postpack`. npm links to a folder without building it, and
 * reports success although there is no command. It then runs only `prepare`, which fails with the
 * commands that work. This file is JavaScript, because no dependency may be installed yet.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'

const manifest = readFileSync('package.json', 'utf8')
const { name, version, bin } = JSON.parse(manifest)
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

/** @returns {string} */
function refusal() {
  return gitUrl === undefined
    ? `${name} must be built first, but ${process.cwd()} has no ${bin[name]}. Run "npm ci" in that folder, and then this command again.`
    : `A global install of ${name} needs a packed file, because npm does not build a git URL for it. Run:

  npm pack '${gitUrl}' && npm install -g ./${name}-${version}.tgz
`
}

const event = process.env.npm_lifecycle_event
if (event !== 'prepare') hidePrepare(event === 'prepack')
else if (isDependency && !existsSync(bin[name])) {
  console.error(refusal())
  process.exitCode = 1
} else if (!isDependency && gitUrl !== undefined) {
  // npm packs its temporary clone without `prepack`.
  hidePrepare(true)
}
