/** Reaches an HTTPS server through a proxy's tunnel. */
import { once } from 'node:events'
import type { Agent } from 'node:http'
import type { Socket } from 'node:net'

/**
 * Returns an agent that finishes the TLS handshake before a request gets the socket. Node may close
 * a socket that has unread bytes, even if they are the server's part of the handshake.
 */
export async function proxyAgent(
  proxy: string,
  signal: AbortSignal,
  idleMsMax: number,
): Promise<Agent> {
  // The package is only an ES module, which the CommonJS build can load only through `import()`.
  const { HttpsProxyAgent } = await import('https-proxy-agent')
  class Tunnel extends HttpsProxyAgent<string> {
    override async connect(
      ...args: Parameters<InstanceType<typeof HttpsProxyAgent<string>>['connect']>
    ): Promise<Socket> {
      let status = 0
      this.once('proxyConnect', ({ statusCode }: { statusCode: number }) => {
        status = statusCode
      })
      const socket = await super.connect(...args)
      // The library would pass the proxy's refusal on as the CA's answer, which discards an order.
      if (status !== 200)
        throw new Error(
          `the proxy at ${this.proxy.host} must open a tunnel, but has answered ${status}`,
        )
      socket.setTimeout(idleMsMax, () => socket.destroy())
      await once(socket, 'secureConnect')
      return socket
    }
  }
  return new Tunnel(proxy, { signal })
}
