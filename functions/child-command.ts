/**
 * How a function's process is started on each runtime. Node and Deno let it read its own program
 * only, write no file and start no process.
 */
import { delimiter, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { HEAD_BYTES_MAX } from '../hosting/http/http-server.ts'

/**
 * The variables that name files of trusted certificate authorities. The runtime reads those files
 * before it confines the process.
 */
const TRUST_PATHS = ['NODE_EXTRA_CA_CERTS', 'DENO_CERT', 'SSL_CERT_FILE']
const TRUST_SETTINGS = ['NODE_USE_SYSTEM_CA', 'DENO_TLS_CA_STORE']
const TRUST_FLAGS = ['--use-openssl-ca', '--use-system-ca']

/** The refusal to run an app on the built-in engine on Bun. */
export class CannotConfine extends Error {
  constructor() {
    super(
      'the built-in engine must confine it, but Bun cannot. Add --engine workerd to deploy or dev, or use Node or Deno, or accept the risk with --functions-unconfined on the node (--unconfined for dev and serve)',
    )
  }
}

/**
 * Returns the command that starts the process. Throws on Bun, which has no permission model, unless
 * `unconfined` accepts that.
 */
export function childCommand(unconfined: boolean, heapMb: number): [file: string, args: string[]] {
  // child.mjs is a bundle that includes all its imports (scripts/bundle-function.ts).
  const child = fileURLToPath(new URL('./child.mjs', import.meta.url))
  return [process.execPath, [...runtimeFlags(child, unconfined, heapMb), child]]
}

/**
 * Builds the child's environment from an allowlist, so that no secret of this process reaches the
 * function.
 */
export function childEnvironment(): NodeJS.ProcessEnv {
  const { env } = process
  const passed: NodeJS.ProcessEnv = { PATH: env.PATH, HOME: '/', NO_COLOR: '1' }
  for (const name of TRUST_SETTINGS) if (env[name]) passed[name] = env[name]
  // Make the paths absolute, because the child has another working directory.
  for (const name of TRUST_PATHS) if (env[name]) passed[name] = resolve(env[name])
  if (env.SSL_CERT_DIR) {
    const folders = env.SSL_CERT_DIR.split(delimiter).filter(Boolean)
    passed.SSL_CERT_DIR = folders.map((folder) => resolve(folder)).join(delimiter)
  }
  // Deno's `fetch` reads only DENO_CERT.
  if (passed.NODE_EXTRA_CA_CERTS) passed.DENO_CERT ??= passed.NODE_EXTRA_CA_CERTS
  return passed
}

function runtimeFlags(child: string, unconfined: boolean, heapMb: number): string[] {
  if ('Bun' in globalThis) {
    if (!unconfined) throw new CannotConfine()
    // Without `--no-install`, Bun would download a package that an import names.
    return ['--no-install', '--no-env-file']
  }
  if ('Deno' in globalThis) {
    const heap = `--v8-flags=--max-old-space-size=${heapMb}`
    return ['run', heap, '--allow-net', '--allow-env', `--allow-read=${child}`]
  }
  const own = [...process.execArgv, ...(process.env.NODE_OPTIONS ?? '').split(/\s+/)]
  return [
    '--permission',
    `--allow-fs-read=${child}`,
    '--allow-net',
    ...TRUST_FLAGS.filter((flag) => own.includes(flag)),
    `--max-old-space-size=${heapMb}`,
    // This limit applies to the responses that `fetch` receives.
    `--max-http-header-size=${HEAD_BYTES_MAX}`,
    '--experimental-vm-modules',
    '--no-warnings',
  ]
}
