/**
 * `raft-p2p simulate`: prints the URL of the simulator's page. Given a scenario in the format of
 * that page's URLs, it replays the run and checks it.
 */
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { seconds } from '../../node/testing/scenario/journal.ts'
import { Playback } from '../../node/testing/scenario/playback.ts'
import { formatScenario, parseScenario } from '../../node/testing/scenario/scenario.ts'
import { EXIT, type Run, report } from '../command.ts'

const PAGE = pathToFileURL(join(fileURLToPath(import.meta.url), '../../../web/simulator.html')).href

export const simulate: Run = async (invocation) => {
  const [link] = invocation.args
  if (link === undefined) {
    const advice = invocation.io.stdout.isTTY ? ['Open this address in a browser:'] : []
    return report(invocation, { url: PAGE }, [...advice, PAGE])
  }
  const scenario = parseScenario(link)
  const playback = new Playback(scenario)
  if (scenario.atMs === null) playback.runToEnd()
  else playback.runTo(scenario.atMs)
  const { stage } = playback
  const { answers, violation: wrongAnswer } = stage.clients.history
  const { committedEntries, violation } = stage.safety
  const url = `${PAGE}#${formatScenario({ ...scenario, atMs: stage.nowMs })}`
  const fingerprint = stage.fingerprint()
  const journal = stage.journal.lines
  const verdict =
    wrongAnswer === null
      ? `linearizable; answers checked: ${answers}`
      : `NOT linearizable: ${wrongAnswer}`
  report(invocation, { url, journal, answers, wrongAnswer, violation, fingerprint }, [
    ...journal.map(({ atMs, text }) => `${seconds(atMs).padStart(9)}  ${text}`),
    '',
    `clients      ${verdict}`,
    `nodes        ${violation ?? `one leader a term; ${committedEntries} committed entries agree`}`,
    `fingerprint  ${fingerprint} at ${seconds(stage.nowMs)}`,
    `page         ${url}`,
  ])
  return wrongAnswer === null && violation === null ? EXIT.ok : EXIT.error
}
