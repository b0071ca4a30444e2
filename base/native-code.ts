/**
 * Loads sodium-native, the addon that encrypted links need. The addon's loader only says that it
 * failed, so this file adds the cause and the fix.
 */

const NEEDS =
  'It needs macOS, or Linux with glibc 2.33 or later (Debian 12, Ubuntu 22.04, RHEL 9; not Alpine), on x64 or arm64.'
const UNBUNDLE =
  "It cannot be bundled. Keep raft-p2p external: --external:raft-p2p for esbuild, serverExternalPackages: ['raft-p2p'] for Next.js."
const TOKEN =
  'A client with a token needs no native code on the machine of its node, over wss://, or with { clearText: true }.'

/** What the package require-addon throws. */
interface AddonError {
  readonly code?: unknown
  readonly message?: unknown
  readonly cause?: { readonly message?: unknown }
  /** The locations where it searched for the binary. */
  readonly candidates?: readonly unknown[]
}

class NativeCodeError extends Error {
  override readonly name = 'NativeCodeError'
  readonly code = 'native-code'
}

let loading: Promise<unknown> | undefined

/**
 * Loads the addon, or throws. Call this before importing a module that depends on sodium-native.
 */
export async function loadNativeCode(): Promise<void> {
  loading ??= import('@hyperswarm/secret-stream').catch(explain)
  await loading
}

function explain(error: unknown): never {
  const reason = reasonOf(error ?? {})
  if (reason === null) throw error
  const message = `Cannot load sodium-native, the native code of encrypted links: ${reason} ${TOKEN}`
  throw new NativeCodeError(message, { cause: error })
}

function reasonOf({ code, message, cause, candidates = [] }: AddonError): string | null {
  if (code === 'CANNOT_LOAD') return `${cause?.message ?? message}. ${NEEDS}`
  // In an ES module bundle, the addon loader fails before it searches for the binary.
  if (/^(__filename is not defined|Dynamic require of)/.test(`${message}`)) {
    return `${message}. ${UNBUNDLE}`
  }
  if (code !== 'ADDON_NOT_FOUND') return null
  if (candidates.some((url) => `${url}`.includes('-musl/'))) return `this system has musl. ${NEEDS}`
  return `its binary was not found. ${UNBUNDLE} ${NEEDS}`
}
