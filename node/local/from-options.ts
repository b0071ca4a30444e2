/** Derives the settings of the gateway, of founding and of discovery from the options of a node. */

import { randomBytes } from 'node:crypto'
import { descriptorLimit } from '../../base/descriptor-limit.ts'
import { plainFields } from '../../base/pure/advice.ts'
import { isLoopback } from '../../discovery/addresses.ts'
import { type NodeOptions, seedSettings } from '../../options/config.ts'
import { whyPhraseMayNotPunch } from '../../options/guessable.ts'
import type { Log } from '../../options/log.ts'
import { bufferShareOf } from '../../options/memory.ts'
import { parseTopic } from '../../options/topic.ts'
import { whyRealWsIsMissing } from '../../protocol/secure/real-ws.ts'
import { connectionSlots } from '../gateway/descriptors.ts'
import { GATEWAY_LIMITS, type GatewayLimits } from '../gateway/limits.ts'
import { INVITE_ONLY_ACCESS } from '../members/member-secret.ts'
import type { RuntimeParts } from '../runtime/parts.ts'

export function gatewayLimits(options: NodeOptions, memoryBytes: number): Partial<GatewayLimits> {
  const scaled = (bytes: number): number => Math.floor(bytes * bufferShareOf(memoryBytes))
  return {
    unreadBytesMax: scaled(GATEWAY_LIMITS.unreadBytesMax),
    longReadBytesMax: scaled(GATEWAY_LIMITS.longReadBytesMax),
    keyBytesMax: options.maxKeyBytes,
    valueBytesMax: options.maxValueBytes,
    stepsMax: options.maxSteps,
    watchesMax: options.maxWatches,
    ...connectionSlots(
      options.maxClients,
      descriptorLimit(),
      [options.s3, options.functions].filter(Boolean).length,
      Boolean(options.https),
    ),
  }
}

export function foundingOptions(
  options: NodeOptions,
  { bootId, machineName }: { readonly bootId: string; readonly machineName: string | null },
): RuntimeParts['founding'] {
  const invited = parseTopic(options.topic).clusterId
  return {
    bootId,
    expect: options.expect,
    founders: options.founders.length === 0 ? null : options.founders,
    mayFound: invited === null,
    inviteClusterId: invited,
    settings: { ...seedSettings(options), ...(machineName && { machine: machineName }) },
    access: options.isInviteOnly ? INVITE_ONLY_ACCESS : undefined,
    random: (bound) => Math.floor(Math.random() * bound),
    randomId: () => randomBytes(16).toHex(),
  }
}

/**
 * Whether the node may use NAT hole punching. One that listens only on loopback must not become
 * reachable from outside.
 */
export function mayPunch(options: NodeOptions, log: Log): boolean {
  if (!options.punch || isLoopback(options.listen.host)) return false
  const refusal = parseTopic(options.topic).isPhrase ? whyPhraseMayNotPunch(options) : null
  const detail = refusal ?? whyRealWsIsMissing()
  if (detail !== null) log('warn', 'discovery.warning', plainFields({ code: 'punch-off', detail }))
  return detail === null
}
