/**
 * Parses the arguments of `functions allow` and `functions memory`. Invalid ones throw UsageError.
 */
import { isIP } from 'node:net'
import { parseBytes } from '../../base/text/numbers.ts'
import { parseHostPort } from '../../options/addresses.ts'
import { UsageError } from '../command.ts'

const ADDRESSES_MAX = 16

/**
 * Parses a list of HOST:PORT. A DNS name other than localhost is refused, because its owner could
 * point it at any address.
 */
export function allowedOf(text: string): string[] | undefined {
  if (text === 'none') return undefined
  const addresses = text.split(',').map((one) => {
    const { host = '', port = 0 } = parseHostPort(one.trim().toLowerCase(), null) ?? {}
    if (port > 0 && (host === 'localhost' || (isIP(host) !== 0 && !host.includes('%'))))
      return `${isIP(host) === 6 ? new URL(`http://[${host}]`).hostname : host}:${port}`
    throw new UsageError(
      `an address must be localhost or an IP address, with a port as in 127.0.0.1:5432, but is "${one}"`,
    )
  })
  if (addresses.length <= ADDRESSES_MAX) return [...new Set(addresses)]
  throw new UsageError(
    `at most ${ADDRESSES_MAX} addresses can be allowed, but these are ${addresses.length}`,
  )
}

export function memoryMbOf(text: string): number | undefined {
  if (text === 'default') return undefined
  const megabytes = Math.round((parseBytes(text) ?? 0) / 2 ** 20)
  if (megabytes >= 120 && megabytes <= 2 ** 20) return megabytes
  throw new UsageError(`the memory limit must be default, or from 128MB to 1TiB, but is "${text}"`)
}
