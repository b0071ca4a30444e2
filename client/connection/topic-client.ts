/** Connects a client that knows the topic. Loaded late: it brings native code. */
import { warn } from '../../protocol/options/warn.ts'
import { linkCapabilityOf, parseTopic, rootKeyOf } from '../../protocol/secure/topic.ts'
import {
  FORMER_WARNING,
  underEitherReading,
  writtenTopic,
} from '../../protocol/secure/written-topic.ts'
import type { WebSocketConstructor } from './connection.ts'
import { type TopicAccess, topicWebSocket } from './topic-web-socket.ts'

const CAPABILITY_BYTES = 32

/** `topic`: as a person wrote it, the bytes of a topic file, or the link capability. */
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
    if (reading === written.former) warn(FORMER_WARNING)
    return client
  })
}
