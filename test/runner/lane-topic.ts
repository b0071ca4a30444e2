/**
 * Test files that run at the same time must not share a topic. Nodes keep dialling the port of a killed member; if a blank node of another
 * file gets that port, it joins the wrong cluster.
 */
import { rootKeyOf } from '../../protocol/secure/topic.ts'

/** For process/harness.ts. Stretching takes 0.4 s, so the files of one lane, which run one after the other, share the result. */
export async function topicEnvironment(lane: number): Promise<NodeJS.ProcessEnv> {
  const text = `lane-${lane}`
  const stretched = await rootKeyOf({ text, isPhrase: true }, null)
  return { TEST_TOPIC: text, TEST_TOPIC_STRETCHED: Buffer.from(stretched).toString('hex') }
}
