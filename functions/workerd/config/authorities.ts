/** The certificate authorities that workerd trusts: the system's, the runtime's and extra ones. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { rootCertificates } from 'node:tls'
import type { Struct } from './capnp.ts'

/** workerd looks for the system's store here on Linux, unless the environment names a place. */
const STORE_FILES = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
  '/etc/pki/tls/cacert.pem',
  '/etc/ssl/cert.pem',
  '/opt/etc/ssl/certs/ca-certificates.crt',
]
const STORE_FOLDERS = ['/etc/ssl/certs', '/etc/pki/tls/certs', '/etc/security/certificates']

export function outboundTls(): Struct {
  const extra = ['NODE_EXTRA_CA_CERTS', 'DENO_CERT'].flatMap((name) =>
    certificatesIn(process.env[name] ?? ''),
  )
  return {
    trustBrowserCas: true,
    trustedCertificates: [...new Set([...rootCertificates, ...extra])],
  }
}

/**
 * workerd's S3 client refuses to start with an empty system store, although our bucket has no TLS.
 * Where the store is empty, this writes the runtime's roots into `folder`, and returns an
 * environment that names them. Any other store stays in use, because SSL_CERT_FILE would replace
 * it.
 */
export function withSystemStore(env: NodeJS.ProcessEnv, folder: string): NodeJS.ProcessEnv {
  // macOS keeps its store in the keychain.
  if (process.platform !== 'linux' || hasSystemStore(env)) return env
  const path = join(folder, 'roots.pem')
  writeFileSync(path, rootCertificates.join('\n'))
  return { ...env, SSL_CERT_FILE: path }
}

function hasSystemStore({
  SSL_CERT_FILE: file,
  SSL_CERT_DIR: folders,
}: NodeJS.ProcessEnv): boolean {
  const isNamed = file !== undefined || folders !== undefined
  const hasAny = (path: string): boolean => certificatesIn(path).length > 0
  return (
    (isNamed ? [file ?? ''] : STORE_FILES).some(hasAny) ||
    (isNamed ? (folders ?? '').split(delimiter) : STORE_FOLDERS).flatMap(pathsIn).some(hasAny)
  )
}

/** Returns none for a file that cannot be read. */
function certificatesIn(path: string): string[] {
  try {
    const text = readFileSync(path, 'utf8')
    return text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []
  } catch {
    return []
  }
}

/** Returns none for a folder that cannot be read. */
function pathsIn(folder: string): string[] {
  try {
    return readdirSync(folder).map((name) => join(folder, name))
  } catch {
    return []
  }
}
