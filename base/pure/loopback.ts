/** Recognises the host names that refer to this machine. */

/** True for a name or literal that can only mean this machine. */
export function isLoopbackHost(hostname: string): boolean {
  return /^(localhost|\[::1\]|::1|127\.\d+\.\d+\.\d+)$/.test(hostname)
}

/** Browsers also keep NAME.localhost on this machine, whereas other programs may ask DNS. */
export function staysOnMachine(hostname: string): boolean {
  return isLoopbackHost(hostname) || hostname.endsWith('.localhost')
}
