/**
 * Gives the functions new keys when the admin token has changed, by a rotation or by a restore
 * under a new topic. The nodes do that, so it needs no host and continues after a restart.
 *
 *   step                                       access.rekeying   signatures that count
 *   the secret is rotated from epoch 2 to 3    since epoch 2     those of epochs 2 and 3
 *   a node signs each record again             since epoch 2     those of epochs 2 and 3
 *   it notes that epoch 3 is rekeyed           none              those of epoch 3
 */
import { setTimeout as pause } from 'node:timers/promises'
import type { Client } from '../../client/client.ts'
import { FORMER_TOKEN, formerTopics, setFormerTopics } from '../../directory/former-topics.ts'
import { nodeDisk } from '../../directory/node-disk.ts'
import { type Epoch, knownEpochs } from '../../node/members/member-secret.ts'
import type { ConfigurationRecord } from '../../node/raft/types.ts'
import type { Runtime } from '../../node/runtime/runtime.ts'
import type { Log } from '../../options/log.ts'
import { type DerivedTopic, deriveTopic } from '../../options/topic.ts'
import type { EarlierTokens } from '../../protocol/host-answers.ts'

export interface RekeyingParts {
  readonly runtime: Runtime
  readonly topic: DerivedTopic
  readonly directory: string
  /** Opens a client with full rights, which outlasts a rotation. */
  readonly openClient: () => Promise<Client>
  readonly log: Log
}

/**
 * How long the answer to a token change waits for the new keys. After a rotation it is brief,
 * because a client that is moving to the leader gives up after a second. After a revocation it is
 * longer, so that the old keys are invalid when the command returns.
 */
const WAIT_MS_MAX = { rotation: 300, revocation: 3000 }
const RETRY_MS_MAX = 30_000

export class Rekeying {
  readonly #parts: RekeyingParts
  /** It is null once the former topics have been used, or if there are none. */
  #former: Promise<Pick<DerivedTopic, 'tokens'>[]> | null = null
  #running: Promise<void> | null = null
  #failures = 0
  #dueMs = 0

  constructor(parts: RekeyingParts) {
    this.#parts = parts
    const topics = formerTopics(nodeDisk, parts.directory)
    if (topics.length === 0) return
    const derived = topics.map((topic) =>
      topic.startsWith(FORMER_TOKEN)
        ? { tokens: () => topic.slice(FORMER_TOKEN.length) }
        : deriveTopic(topic).catch(() => []),
    )
    this.#former = Promise.all(derived).then((all) => all.flat())
  }

  /** Call it about once a second. */
  tick(): void {
    const { runtime } = this.#parts
    const isMine = runtime.isLeader || this.#former !== null
    if (isMine && this.#isDue && runtime.readiness().ready && performance.now() >= this.#dueMs)
      void this.run()
  }

  /** Does what is due, and waits a while for its end. It never rejects. */
  async run(): Promise<void> {
    if (!this.#isDue) return
    this.#running ??= this.#rekey()
      .catch(({ message }: Error) => {
        this.#dueMs = performance.now() + Math.min(RETRY_MS_MAX, 1000 * this.#failures++)
        // A single failure is normal: another node or another change was faster.
        if (this.#failures < 3) return
        const text = `the functions have not got their new keys yet: ${message}`
        this.#parts.log('warn', 'functions', { text })
      })
      .finally(() => {
        this.#running = null
      })
    const cause = this.#record?.access?.rekeying?.isRevoked ? 'revocation' : 'rotation'
    await Promise.race([this.#running, pause(WAIT_MS_MAX[cause], null, { ref: false })])
  }

  async earlierTokens(): Promise<EarlierTokens> {
    const { topic } = this.#parts
    const former = this.#former !== null && this.#isRestoring ? await this.#former : []
    const access = this.#record?.access
    const epochs = knownEpochs(access)
    const sinceEpoch = access?.rekeying?.sinceEpoch ?? access?.epoch ?? 0
    const recent = epochs.filter(({ epoch }) => epoch >= sinceEpoch)
    return {
      trusted: [topic, ...former].flatMap((one) => tokensOf(one, recent)),
      retired: tokensOf(topic, epochs.slice(0, -recent.length)),
    }
  }

  get #record(): ConfigurationRecord | null {
    return this.#parts.runtime.replica?.committed ?? null
  }

  get #isDue(): boolean {
    const access = this.#record?.access
    if (access === undefined || access.revoking !== undefined) return false
    return access.rekeying !== undefined || this.#former !== null
  }

  /**
   * Signatures of a former topic are trusted only after a restore: on the restored node itself, or
   * while garbage collection is held. A machine that merely moves to another cluster must not make
   * that cluster trust them.
   */
  get #isRestoring(): boolean {
    const { runtime } = this.#parts
    const isFounder = `${this.#record?.foundingSet}` === runtime.status().nodeId
    return isFounder || runtime.replica?.keyHistory?.catalog?.store?.isHeld === true
  }

  async #rekey(): Promise<void> {
    const { runtime, topic, directory, openClient } = this.#parts
    const access = this.#record?.access
    const [adminToken = ''] = tokensOf(topic, knownEpochs(access).slice(-1))
    const { trusted } = await this.earlierTokens()
    const { replaceUserTokens, signAgain } = await import('../rekey.ts')
    const client = await openClient()
    try {
      if (access?.rekeying?.isRevoked) await replaceUserTokens(client)
      await signAgain(
        client,
        trusted,
        adminToken,
        () => this.#record?.access?.epoch === access?.epoch,
      )
    } finally {
      client.close()
    }
    if (this.#former !== null) setFormerTopics(nodeDisk, directory, [])
    this.#former = null
    if (access?.rekeying !== undefined) await runtime.noteRekeyed(access.epoch)
    this.#failures = 0
  }
}

function tokensOf(topic: Pick<DerivedTopic, 'tokens'>, epochs: readonly Epoch[]): string[] {
  return epochs.map(({ epoch, secret }) => topic.tokens('admin', epoch, secret))
}
