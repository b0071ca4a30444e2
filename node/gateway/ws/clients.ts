/**
 * All WebSocket clients of the node, and what they share: news of the leader, pings, tokens,
 * reports and the limit on open requests.
 */
import { encodeJson } from '../../../base/json.ts'
import type { Answer } from '../../../protocol/protocol.ts'
import type { LeaderInfo, Service } from '../../service.ts'
import type { TokenEpochs } from '../access/client-tokens.ts'
import type { GatewayLimits } from '../limits.ts'
import type { ReadScheduler } from '../requests/read-scheduler.ts'
import type { Checks } from '../requests/request-checks.ts'
import { RequestShares } from '../requests/request-shares.ts'
import { type AdmittedClient, ClientConnection, type Report } from './client-connection.ts'
import type { ClientSocket } from './client-writer.ts'

export type { ClientSocket } from './client-writer.ts'

export class Clients {
  readonly #service: Service
  readonly #limits: GatewayLimits
  readonly #checks: Checks
  readonly #reads: ReadScheduler
  /** Divides the limit on open requests among the clients. gRPC connections count in it too. */
  readonly shares: RequestShares
  readonly #clients = new Set<ClientConnection>()
  readonly #unsubscribe: () => void
  #emptied = (): void => {}
  #tokens: TokenEpochs | null = null
  readonly #pinging: ReturnType<typeof setInterval>
  /**
   * The status and metrics as JSON, cached for one turn and shared by all clients except named
   * users, whose view depends on their grants.
   */
  readonly #reports = new Map<Report, Uint8Array>()

  constructor(service: Service, limits: GatewayLimits, checks: Checks, reads: ReadScheduler) {
    this.#service = service
    this.#limits = limits
    this.#checks = checks
    this.#reads = reads
    this.shares = new RequestShares(limits.sharedRequestsMax)
    this.#unsubscribe = service.onLeaderChange((leader) => {
      const answer = leaderAnswer(leader, this.#clients.size)
      for (const client of this.#clients) client.send(answer)
    })
    this.#pinging = setInterval(() => {
      for (const client of this.#clients) client.ping()
    }, limits.silenceMsMax)
    this.#pinging.unref?.()
  }

  get count(): number {
    return this.#clients.size
  }

  accept(socket: ClientSocket, admitted: AdmittedClient): void {
    const { user } = admitted
    const service = user?.restrict(this.#service) ?? this.#service
    const client: ClientConnection = new ClientConnection(socket, admitted, {
      service,
      limits: this.#limits,
      checks: this.#checks,
      reads: this.#reads,
      shares: this.shares,
      reportJson: (report) => (user ? encodeJson(service[report]()) : this.#reportJson(report)),
      ended: () => {
        this.#clients.delete(client)
        if (this.#clients.size === 0) this.#emptied()
      },
    })
    this.#clients.add(client)
    if (this.#tokens !== null) client.renew(this.#tokens)
    client.send(leaderAnswer(this.#service.leader(), this.#clients.size))
  }

  /**
   * Applies a renewal of the cluster's secret, or the end of the earlier epoch. Clients whose token
   * is not valid any more are closed.
   */
  renew(tokens: TokenEpochs): void {
    this.#tokens = tokens
    for (const client of this.#clients) client.renew(tokens)
  }

  /** Closes the clients of users that are locked out. */
  checkUsers(): void {
    for (const client of this.#clients) client.checkUser()
  }

  /**
   * Answers what is pending with `closing` and closes the sockets. `terminate` cuts the clients
   * that do not close.
   */
  close(): void {
    this.#unsubscribe()
    clearInterval(this.#pinging)
    for (const client of this.#clients) client.leave()
  }

  /** Resolves when no client is connected, or after `deadlineMs`. */
  gone(deadlineMs: number): Promise<void> {
    if (this.#clients.size === 0) return Promise.resolve()
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, deadlineMs)
      this.#emptied = () => {
        clearTimeout(timer)
        resolve()
      }
    })
  }

  terminate(): void {
    for (const client of this.#clients) client.terminate()
  }

  #reportJson(report: Report): Uint8Array {
    let json = this.#reports.get(report)
    if (json === undefined) {
      json = encodeJson(this.#service[report]())
      this.#reports.set(report, json)
      setImmediate(() => this.#reports.delete(report))
    }
    return json
  }
}

function leaderAnswer({ leaderId, leaderUrl, term }: LeaderInfo, clients: number): Answer {
  // Without `streams`, a client of 0.7.0 would poll its watches.
  const json = encodeJson({ leaderId, leaderUrl, term, clients, streams: true })
  return { type: 'leader', requestId: 0, json }
}
