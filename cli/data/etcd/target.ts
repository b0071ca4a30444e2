/** Reads the flags that say how to reach etcd. The TLS flags have the names that etcdctl uses. */

import { createSecureContext, type SecureContext } from 'node:tls'
import { withLineFeeds, withoutLastLineEnd } from '../../../base/text/line-ends.ts'
import { INPUT_BYTES_MAX, readTextFile } from '../../../base/text/read.ts'
import { type Invocation, textFlag, UsageError } from '../../command.ts'
import { timeoutOf } from '../../connect/with-client.ts'
import type { EtcdTarget } from './connection.ts'

/** Throws CommandError. */
export function targetOf(invocation: Invocation): EtcdTarget {
  const url = textFlag(invocation, 'endpoint') ?? ''
  if (!/^https?:\/\/[^/,@]+\/?$/.test(url) || !URL.canParse(url)) {
    const found = url.includes('@') ? 'has a user in it' : `is ${url ? `"${url}"` : 'missing'}`
    throw new UsageError(
      `--endpoint must be the URL of one member, such as https://etcd1:2379, but ${found}`,
    )
  }
  return {
    url,
    secureContext: tlsOf(invocation, url),
    login: loginOf(invocation),
    timeoutMs: timeoutOf(invocation),
  }
}

function tlsOf(invocation: Invocation, url: string): SecureContext {
  const [ca, cert, key] = ['cacert', 'cert', 'key'].map((flag) => {
    const path = textFlag(invocation, flag)
    if (path === null) return undefined
    if (url.startsWith('https:'))
      return withLineFeeds(readTextFile(path, INPUT_BYTES_MAX.certificate))
    throw new UsageError(`--${flag} requires an https:// endpoint, but it is ${url}`)
  })
  requireBoth(invocation, ['cert', 'key'])
  try {
    return createSecureContext({ ca, cert, key })
  } catch (error) {
    throw new UsageError(
      `--cert and --key must be a PEM certificate and its key, but loading them failed: ${(error as Error).message}`,
    )
  }
}

function loginOf(invocation: Invocation): EtcdTarget['login'] {
  requireBoth(invocation, ['user', 'password-file'])
  const name = textFlag(invocation, 'user')
  const path = textFlag(invocation, 'password-file')
  if (name === null || path === null) return null
  return { name, password: withoutLastLineEnd(readTextFile(path, INPUT_BYTES_MAX.secret)) }
}

function requireBoth(invocation: Invocation, flags: readonly [string, string]): void {
  const missing = flags.filter((flag) => textFlag(invocation, flag) === null)
  if (missing.length !== 1) return
  throw new UsageError(
    `--${flags.join(' and --')} must be given together, but --${missing} is missing`,
  )
}
