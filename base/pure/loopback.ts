/** Recognises the host names that refer to this machine. */

/** True for a name or literal that can only mean this machine. */
export function isLoopbackHost(hostname: string): boolean {
  return /^(localhost|\[::1\]|::1|127\.\d+\.\d+\.\d+)$/.test(hostname)
}

/** Browsers also keep NAME.localhost on this machine, whereas other programs may ask DNS. */
export function staysOnMachine(hostname: string): boolean {
  return isLoopbackHost(hostname) || hostname.endsWith('.localhost')
}

/** Whether a listener with this host takes connections at every address of this machine. */
export function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || host === '::' || host === ''
}
