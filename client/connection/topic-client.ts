/** Connects a client that knows the topic. It is imported lazily, because it loads native code. */

import { warn } from '../../base/options/warn.ts'
import { plain } from '../../base/pure/advice.ts'
import { messageFields } from '../../protocol/advice.ts'
import { RaftError } from '../../protocol/errors.ts'
import { CAPABILITY_BYTES } from '../../protocol/secure/client-hello.ts'
import { linkCapabilityOf, parseTopic, rootKeyOf } from '../../protocol/secure/topic.ts'
import {
  FORMER_WARNING,
  underEitherReading,
  writtenTopic,
} from '../../protocol/secure/written-topic.ts'
import { meansNotReached, type WebSocketConstructor } from './connection.ts'
import type { NodeFinder } from './node-finder.ts'
import { type TopicAccess, topicWebSocket } from './topic-web-socket.ts'

/**
 * `topic` is the text as a person wrote it, the bytes of a topic file, or the link capability (the
 * key derived from the topic). Any array of exactly 32 bytes is taken for the capability.
 */
export function connectByTopic<Client>(
  topic: string | Uint8Array,
  access: Omit<TopicAccess, 'capability'>,
  connect: (WebSocket: WebSocketConstructor) => Promise<Client>,
): Promise<Client> {
  const prove = (capability: Uint8Array) => connect(topicWebSocket({ ...access, capability }))
  if (typeof topic !== 'string' && topic.length === CAPABILITY_BYTES) return prove(topic)
  const written = writtenTopic(topic)
  return underEitherReading(written, async (reading) => {
    const client = await prove(linkCapabilityOf(await rootKeyOf(parseTopic(reading), null)))
    if (reading === written.former) warn(plain(FORMER_WARNING))
    return client
  })
}

/**
 * Connects through discovery. Releases the finder when the client ends, or when connecting fails.
 */
export async function connectByFinder<Client extends { readonly ended: AbortSignal }>(
  finder: NodeFinder,
  connect: () => Promise<Client>,
): Promise<Client> {
  try {
    const client = await connect()
    if (client.ended.aborted) finder.release()
    else client.ended.addEventListener('abort', () => finder.release())
    return client
  } catch (cause) {
    const failure = {
      ...messageFields(finder.explain()),
      retriable: true,
      maybeApplied: false,
      cause,
    }
    finder.release()
    throw meansNotReached(cause) ? new RaftError({ code: 'unreachable', ...failure }) : cause
  }
}
