/**
 * Gives a server the variables and arguments of the script that starts it. No shell runs the
 * script, so whatever else it would do is named in a warning.
 */
import { basename, relative, resolve } from 'node:path'
import { advice, onCluster, type Text } from '../../../base/pure/advice.ts'
import { pastable } from '../../../options/data-flag.ts'
import type { Runtime } from '../../workerd/server-program.ts'
import type { Launch } from './server.ts'
import { SCOPE } from './sources.ts'

export const ASSIGNMENT = /^([A-Za-z_]\w*)=(.*)/s
export const WRAPPER = /^(npx|bunx|cross-env|env|exec|-y|--yes)$/
const QUOTED = /"((?:\\.|[^"\\])*)"|'([^']*)'|((?:\\.|[^"'\\])+)/gs
const EXPANSION = /\\(.)|\$(\w+)|\$\{(\w+)(?::?[-=]([^}$]*))?\}|([^\\$]+|.)/gs
const NEEDS_SHELL = /`|\$\(|\$\{(?!\w+(:?[-=][^}$]*)?\})/
/**
 * Node reads these variables before the program runs, so setting them in the program is too late.
 */
const OF_RUNTIME = /^(TZ=(?!UTC$)|NODE_(ENV|PATH|EXTRA_CA_CERTS|TLS_REJECT_UNAUTHORIZED)=)/
const PRELOAD = /(?<=[\s=](?:-r|--require|--import|--preload)[ =])\S+/g
const ENV_FILE = /(?<=--env-file(?:-if-exists)?[ =])\S+/g
/**
 * Preloading these packages is needless, because the build, the log and the app's settings do their
 * work.
 */
const NEEDLESS = /^(ts-node|tsx|tsconfig-paths|esm|dotenv|source-map-support|@swc|esbuild|@babel)\b/
/** workerd takes the place of these programs. Any other before the main module gets a warning. */
const RUNTIME = /^(node|tsx|ts-node|bun|deno)$/
const HARMLESS = /^(export|set|clear)\b|^echo\b[^>`$]*$/

export function commandsOf(script: string): string[] {
  return (script.match(/(?:"[^"]*"|'[^']*'|>&|[^&|;])+/g) ?? [])
    .flatMap((command) => command.split(/&&|; /))
    .map((command) => command.trim())
    .filter((command) => command !== '')
}

/** Leaves out redirections. */
export function wordsOf(command: string): string[] {
  const words = command.match(/(?:\\.|"(?:\\.|[^"\\])*"|'[^']*'|`[^`]*`|\$\([^)]*\)|\S)+/g) ?? []
  const end = words.findIndex((word) => /^\d?[<>]/.test(word))
  return end === -1 ? words : words.slice(0, end)
}

export function unquoted(word: string): string {
  return word.replace(QUOTED, '$1$2$3')
}

/** Returns statements that run before the program. The app's settings and secrets take priority. */
export function launchCode({ before, args }: Launch, runtime: Runtime): string[] {
  const variables = before.filter(isApplied).flatMap((word) => {
    const [, name, value = ''] = ASSIGNMENT.exec(word) ?? []
    if (name === undefined) return []
    return `if (${SCOPE}.require('cloudflare:workers').env.${name} === undefined) process.env.${name} = ${expressionOf(value)}`
  })
  // A shell drops an empty variable that has no quotes.
  const values = args.map((word) => `${expressionOf(word)}${/["']/.test(word) ? '' : ' || []'}`)
  return [
    ...variables,
    `process.argv.splice(2, Infinity, ...[${args.some(needsShell) ? '' : values}].flat())`,
    ...(runtime === 'Deno' ? ['Deno.args = process.argv.slice(2)'] : []),
  ]
}

export function launchWarnings(
  { before, args, others }: Launch,
  name: string,
  root: string,
): Text[] {
  const flags = ` ${before.map(unquoted).join(' ')}`
  const program = before.find(
    (word) => !(ASSIGNMENT.test(word) || WRAPPER.test(word) || /^(export$|set$|-)/.test(word)),
  )
  return [
    ...(program === undefined || RUNTIME.test(basename(program))
      ? []
      : [`uses ${program}, which does not run, so its options and variables have no effect`]),
    ...before
      .filter((word) => !isApplied(word) && unquoted(word) !== 'NODE_ENV=production')
      .map((word) => `sets ${word}, which has no effect here`),
    ...args.filter(needsShell).map((word) => `needs a shell for ${word}, so no argument is passed`),
    ...(flags.match(PRELOAD) ?? [])
      .filter((module) => !NEEDLESS.test(module))
      .map((module) => `preloads ${module}, which does not run: import it in the main module`),
    ...(flags.match(ENV_FILE) ?? [])
      .filter((file) => file !== '.env')
      .map(
        (file) =>
          advice`reads ${file}, which is not deployed. ${howToSet(name, resolve(root, file))}`,
      ),
    ...others
      .filter((command) => !HARMLESS.test(command))
      .map((command) => `also runs "${command}", which a deploy does not`),
  ].map((text) => advice`the start script ${text}`)
}

export function howToSet(name: string, file: string): Text {
  return advice`To set its values: ${onCluster(`functions env ${name} ${pastable(relative('', file))}`)}`
}

function isApplied(word: string): boolean {
  return !needsShell(word) && !OF_RUNTIME.test(unquoted(word))
}

function needsShell(word: string): boolean {
  return NEEDS_SHELL.test(word.replace(QUOTED, '$1$3'))
}

/**
 * Converts a shell word to a JavaScript expression. Its variables expand in the deployed program,
 * so that no value from this machine goes into it.
 */
function expressionOf(word: string): string {
  const parts = [...word.matchAll(QUOTED)].flatMap(([, double, single, bare]) => {
    if (single !== undefined) return JSON.stringify(single)
    return [...(double ?? bare ?? '').matchAll(EXPANSION)].map(
      ([all, escaped, plain, name = plain, fallback = '']) => {
        if (name !== undefined) return `(process.env['${name}'] || ${JSON.stringify(fallback)})`
        return JSON.stringify(escaped && (bare || /["\\$`]/.test(escaped)) ? escaped : all)
      },
    )
  })
  return parts.join(' + ') || "''"
}
