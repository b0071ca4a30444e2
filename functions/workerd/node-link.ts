/**
 * The host's connections to the node beside it, for functions on workerd
 * (functions/in-node/loopback-ports.ts).
 */

import { connect, type Socket } from 'node:net'
import { WebSocket } from 'ws'
import { callAdmin } from '../../client/admin/call.ts'
import { Client } from '../../client/client.ts'
import type { HostPorts } from '../../protocol/host-answers.ts'
import { TUNNEL_HEAD_BYTES } from '../../protocol/host-ports.ts'
import { userOf } from './account.ts'

const LOOPBACK = '127.0.0.1'

export class NodeLink {
  /** Returns the host's current admin connection. */
  readonly admin: () => Client
  #ports: HostPorts | null = null

  constructor(admin: () => Client) {
    this.admin = admin
  }

  /**
   * Asks for the ports. They change when the node restarts, and their secret when the tokens are
   * rotated.
   */
  async ports(): Promise<HostPorts> {
    this.#ports = await callAdmin(this.admin(), 'functions.ports', {})
    return this.#ports
  }

  /** Returns a client with the grants of the function's user. Call `ports` first. */
  clientOf(name: string): Client {
    const url = (): string =>
      `ws://${LOOPBACK}:${this.#ports?.clients}/${this.#ports?.secret}/${userOf(name)}`
    const failed = (): void => void this.ports().catch(() => {})
    class AsUser extends WebSocket {
      constructor(_url: string, protocols?: string[]) {
        super(url(), protocols, { perMessageDeflate: false })
        this.on('error', failed)
      }
    }
    const options = { WebSocket: AsUser, followLeader: false, caller: `function ${name}` }
    return new Client([`ws://${LOOPBACK}:${this.#ports?.clients}`], options)
  }

  /** Connects to a loopback address of another member's machine. */
  async tunnel(member: number, address: string): Promise<Socket> {
    const { tunnels, secret } = await this.ports()
    const socket = connect({ host: LOOPBACK, port: tunnels, noDelay: true })
    socket.write(`${secret} ${member} ${address}`.padEnd(TUNNEL_HEAD_BYTES))
    return socket
  }
}
