/**
 * Test files that share a network must not share a topic. Nodes keep dialling the port of a killed
 * member; if a blank node of another file gets that port, it joins the wrong cluster.
 */
import { rootKeyOf } from '../../protocol/secure/topic.ts'

const stretched = new Map<string, string>()

/** Stretching takes 0.4 s, so the files of one lane, which run in turn, share a topic. */
export async function topicEnvironment(lane: number): Promise<NodeJS.ProcessEnv> {
  const text = `lane-${lane}`
  if (!stretched.has(text)) {
    const key = await rootKeyOf({ text, isPhrase: true }, null)
    stretched.set(text, Buffer.from(key).toString('hex'))
  }
  return { TEST_TOPIC: text, TEST_TOPIC_STRETCHED: stretched.get(text) }
}
