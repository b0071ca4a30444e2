/**
 * Connections of applications to the gateways of simulated nodes: the WebSocket that the client
 * library is given on one side, the one that the gateway is given on the other. Frames come in
 * order or not at all.
 */
import type { WebSocketConstructor } from '../../../client/connection/connection.ts'
import { GATEWAY_LIMITS, type GatewayLimits } from '../../../node/gateway/limits.ts'
import { ReadScheduler } from '../../../node/gateway/requests/read-scheduler.ts'
import { KEY_VALUE_CHECKS } from '../../../node/gateway/requests/request-checks.ts'
import { type ClientSocket, Clients } from '../../../node/gateway/ws/clients.ts'
import type { Service } from '../../../node/service.ts'
import type { Dice } from '../../../node/testing/dice.ts'
import type { SimMachine, SimProcess } from '../../../node/testing/sim-machine.ts'
import type { Runner, Timeline } from '../../../node/testing/timeline.ts'
import type { App } from './app.ts'
import type { Surroundings, VirtualGlobals } from './virtual-globals.ts'

export interface LinkWorld {
  readonly timeline: Timeline
  readonly globals: VirtualGlobals
  readonly dice: Dice
  readonly machines: readonly SimMachine[]
}

const HOP_US_MAX = 2000
/** Of the ends of a node, the share that its clients do not hear of. */
const SILENT_PPM = 250_000
const CLOSE = { normal: 1000, lost: 1006 } as const

export class AppLinks {
  readonly #world: LinkWorld
  readonly #gateways = new WeakMap<SimProcess, Gateway>()
  readonly #wires = new Set<Wire>()
  readonly #limits: GatewayLimits

  constructor(world: LinkWorld, isCrowded: boolean) {
    this.#limits = isCrowded ? { ...GATEWAY_LIMITS, sharedRequestsMax: 3 } : GATEWAY_LIMITS
    this.#world = world
  }

  /** The class of WebSocket for the client library of this application. */
  socketClass(app: App): WebSocketConstructor {
    const dial = (url: string, socket: AppSocket) => this.#dial(app, new URL(url).hostname, socket)
    return class extends AppSocket {
      constructor(url: string) {
        super()
        dial(url, this)
      }
    }
  }

  /** No end of its connections hears anything, now or later. */
  cut(app: App): void {
    for (const wire of this.#wires) if (wire.app === app) this.#lose(wire)
  }

  /** The nodes hear of it. */
  died(app: App): void {
    for (const wire of this.#wires) if (wire.app === app) wire.toNode(() => wire.served?.end())
  }

  ended(process: SimProcess): void {
    const { dice } = this.#world
    for (const wire of this.#wires) {
      if (wire.process !== process) continue
      if (dice.chance(SILENT_PPM)) this.#lose(wire)
      else wire.toApp((socket) => socket.closed(CLOSE.lost, ''))
    }
  }

  #lose(wire: Wire): void {
    wire.isLost = true
    this.#wires.delete(wire)
  }

  #dial(app: App, name: string, socket: AppSocket): void {
    const { machines, timeline, dice } = this.#world
    const process = machines.find(({ options }) => options.name === name)?.process ?? null
    const wire = new Wire({ app, process, socket, timeline, dice })
    socket.wire = wire
    if (app.isCutOff) return
    if (process?.runtime == null) return wire.toApp(() => socket.closed(CLOSE.lost, ''))
    this.#wires.add(wire)
    wire.toNode(() => {
      this.#gatewayOf(process).accept(wire)
      wire.toApp(() => socket.onopen?.())
    })
    wire.ended = () => this.#wires.delete(wire)
  }

  #gatewayOf(process: SimProcess): Gateway {
    const known = this.#gateways.get(process)
    if (known !== undefined) return known
    const gateway = new Gateway(process, this.#world.globals, this.#limits)
    this.#gateways.set(process, gateway)
    return gateway
  }
}

interface WireParts {
  readonly app: App
  readonly process: SimProcess | null
  readonly socket: AppSocket
  readonly timeline: Timeline
  readonly dice: Dice
}

class Wire {
  readonly app: App
  readonly process: SimProcess | null
  readonly #parts: WireParts
  /** When the last frame comes, in each direction. */
  readonly #lastUs = { app: 0, node: 0 }
  isLost = false
  served: ServedSocket | null = null
  ended = (): void => {}

  constructor(parts: WireParts) {
    this.app = parts.app
    this.process = parts.process
    this.#parts = parts
  }

  toApp(run: (socket: AppSocket) => void): void {
    this.#carry('app', this.app, () => run(this.#parts.socket))
  }

  toNode(run: () => void): void {
    if (this.process !== null) this.#carry('node', this.process, run)
  }

  #carry(to: 'app' | 'node', by: Runner, run: () => void): void {
    const { timeline, dice } = this.#parts
    const { nowUs } = timeline
    const atUs = Math.max(nowUs + dice.between(10, HOP_US_MAX), this.#lastUs[to])
    this.#lastUs[to] = atUs
    timeline.after(atUs - nowUs, () => !this.isLost && run(), by)
  }
}

/** What client/connection/connection.ts expects of a WebSocket. */
class AppSocket {
  binaryType = ''
  readonly bufferedAmount = 0
  onopen: (() => void) | null = null
  onmessage: ((event: { readonly data: unknown }) => void) | null = null
  onerror: ((event: object) => void) | null = null
  onclose: ((event: { readonly code: number; readonly reason: string }) => void) | null = null
  wire: Wire | null = null
  #isClosed = false

  send(frame: Uint8Array): void {
    const copy = Buffer.from(frame)
    this.wire?.toNode(() => this.wire?.served?.emit('message', copy))
  }

  close(): void {
    this.terminate()
    this.wire?.toApp(() => this.closed(CLOSE.normal, ''))
  }

  terminate(): void {
    this.wire?.toNode(() => this.wire?.served?.end())
  }

  closed(code: number, reason: string): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.wire?.ended()
    this.onclose?.({ code, reason })
  }
}

type Listener = (frame: Buffer, isBinary: boolean) => void

/** The other end. */
class ServedSocket implements ClientSocket {
  readonly bufferedAmount = 0
  readonly #wire: Wire
  readonly #enter: () => void
  readonly #listeners = new Map<string, Listener>()

  constructor(wire: Wire, enter: () => void) {
    this.#wire = wire
    this.#enter = enter
  }

  on(event: string, listener: Listener): void {
    this.#listeners.set(event, listener)
  }

  emit(event: string, frame = Buffer.alloc(0)): void {
    this.#enter()
    this.#listeners.get(event)?.(frame, true)
  }

  /** Idempotent. */
  end(): void {
    this.emit('close')
    this.#listeners.clear()
    this.#wire.ended()
  }

  send(frame: Uint8Array, _options: object, taken: () => void): void {
    // The node may die at this effect, as at any other.
    if (this.#wire.process?.boundary('answer') !== true) return
    const data = frame.slice().buffer
    this.#wire.toApp((socket) => socket.onmessage?.({ data }))
    taken()
  }

  ping(): void {
    this.#wire.toApp(() => this.#wire.toNode(() => this.emit('pong')))
  }

  pause(): void {}

  resume(): void {}

  close(code: number, reason: string): void {
    this.#wire.toApp((socket) => socket.closed(code, reason))
    this.end()
  }

  terminate(): void {
    this.close(CLOSE.lost, '')
  }
}

/** That of production for WebSockets, in a simulated node. */
class Gateway {
  readonly #clients: Clients
  readonly #enter: () => void

  constructor(process: SimProcess, globals: VirtualGlobals, limits: GatewayLimits) {
    const surroundings = surroundingsOf(process, () => this.#enter())
    this.#enter = () => globals.enter(surroundings)
    this.#enter()
    const service = serviceOf(process, this.#enter)
    const reads = new ReadScheduler(limits, undefined, service.isReadable)
    this.#clients = new Clients(service, limits, KEY_VALUE_CHECKS, reads)
  }

  accept(wire: Wire): void {
    this.#enter()
    wire.served = new ServedSocket(wire, this.#enter)
    this.#clients.accept(wire.served, { role: 'write', origin: wire.app.name })
  }
}

export function surroundingsOf(process: SimProcess, enter: () => void): Surroundings {
  const { timeline } = process.machine.world
  const run = (callback: () => void): void => {
    process.run(() => {
      enter()
      callback()
    })
  }
  return {
    steadyMs: () => timeline.nowMs,
    dateMs: () => timeline.nowMs,
    run,
    after(delayMs, callback) {
      const event = process.later(Math.max(1, Math.round(delayMs * 1000)), () => {
        enter()
        callback()
      })
      return () => {
        event.run = null
      }
    },
  }
}

/** What a gateway is told reaches it as itself. */
export function serviceOf({ runtime }: SimProcess, enter: () => void): Service {
  if (runtime === null) throw new Error('bug: the node has not booted')
  const entered = <Given extends unknown[]>(told: (...given: Given) => void) => {
    return (...given: Given): void => {
      enter()
      told(...given)
    }
  }
  return {
    request: (request, answer) => runtime.request(request, entered(answer)),
    requestAll: (run, answer) => runtime.requestAll(run, entered(answer)),
    isReadable: (resume) => runtime.isReadable(entered(resume)),
    beginLongRead: (query) => runtime.beginLongRead(query),
    readChanges: (cursor, scope) => runtime.readChanges(cursor, scope),
    awaitChange: (cursor, wake, isPatient) => runtime.awaitChange(cursor, entered(wake), isPatient),
    watched: () => runtime.watched(),
    users: () => runtime.users(),
    readClaim: (request) => runtime.readClaim(request),
    awaitClaim: (request, wake) => runtime.awaitClaim(request, entered(wake)),
    status: () => runtime.status(),
    revision: () => runtime.revision(),
    metrics: () => runtime.metrics(),
    readiness: () => runtime.readiness(),
    leader: () => runtime.leader(),
    onLeaderChange: (changed) => runtime.onLeaderChange(entered(changed)),
    lagMs: () => runtime.lagMs(),
    timeMoves: () => runtime.timeMoves(),
    backup: (answer) => runtime.backup(entered(answer)),
    admin: (name, args) => runtime.admin(name, args),
  }
}
