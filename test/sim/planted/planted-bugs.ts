/**
 * Bugs that the simulator must find. Each is a change to the text of one production file, made in a
 * temporary bundle, so that nothing of it can ever reach production; a text that no longer stands
 * there exactly once is an error, so that the table stays true.
 */
import type { Preset } from '../options.ts'
import { APP_BUGS } from './planted-apps.ts'
import { BUSY_BUGS } from './planted-busy.ts'
import { CARRIER_BUGS } from './planted-carriers.ts'
import { DEFINED_BUGS } from './planted-defined.ts'
import { DELEGATION_BUGS } from './planted-delegations.ts'
import { ETCD_BUGS } from './planted-etcd.ts'
import { HELD_BUGS } from './planted-held.ts'
import { KEY_BUGS } from './planted-keys.ts'
import { MEMBER_BUGS } from './planted-members.ts'
import { OBJECT_BUGS } from './planted-objects.ts'
import { OPERATED_BUGS } from './planted-operated.ts'
import { PACK_BUGS } from './planted-packs.ts'

export interface PlantedBug {
  readonly name: string
  readonly file: string
  readonly find: string
  readonly replace: string
  /** The rule, section of the paper or page that it breaks. */
  readonly breaks: string
  readonly preset?: Preset
  /** Found by hostile clients (fuzz.ts) and not by the worlds. */
  readonly isForFuzz?: boolean
  /** The simulation of the object store (objects/cli.ts) finds it, with these troubles. */
  readonly objectTroubles?: readonly string[]
  /** The simulation of pack files (objects/pack-world.ts) finds it. */
  readonly isForPacks?: boolean
  /**
   * No simulation runs its code, and this test file, with these flags, finds it. Such a row has no
   * seed.
   */
  readonly heldBy?: readonly [test: string, ...flags: string[]]
  /** Which check must be the one that finds it, where only one will do. */
  readonly check?: string
  /** A world that shows it. For a new row write 1, and run `npm run sim:planted -- --record`. */
  readonly seed?: number
}

export const PLANTED_BUGS: readonly PlantedBug[] = [
  // --- saved before said -------------------------------------------------------------------------
  {
    name: 'promises leave before they are saved',
    file: 'node/raft/raft.ts',
    find: '    this.#disk.hold({ to, message }, index)\n',
    replace:
      '    if (to !== this.self) return this.#send(to, message)\n    this.#disk.hold({ to, message }, index)\n',
    breaks: 'rule 1',
    seed: 1,
  },
  {
    name: 'entries are acknowledged before their fsync',
    file: 'node/raft/raft.ts',
    find: "    this.#promise(from, { type: 'appendResponse', term, accepted: true, matchIndex }, matchIndex)\n",
    replace: "    this.#send(from, { type: 'appendResponse', term, accepted: true, matchIndex })\n",
    breaks: 'rule 1',
    seed: 1,
  },
  {
    name: 'the leader counts itself before its own fsync',
    file: 'node/raft/leadership.ts',
    find: 'this.#tracker.agreed(this.#log.stableIndex)',
    replace: 'this.#tracker.agreed(this.#log.lastIndex)',
    breaks: 'rule 2',
    seed: 3,
  },
  {
    name: 'an entry leaves memory before it is durable',
    file: 'node/raft/log.ts',
    find: 'const to = Math.min(this.#appliedIndex, this.#stableIndex)',
    replace: 'const to = this.#appliedIndex',
    breaks: 'docs/internals/wal.md',
    seed: 7,
  },
  {
    name: 'a replaced entry is read back from the disk',
    file: 'node/storage/wal/batch-locations.ts',
    find: '    if (before !== undefined) before.lastIndex = batch.firstIndex - 1\n',
    replace: '',
    breaks: 'docs/internals/wal.md',
    preset: 'hell',
    seed: 310,
  },
  {
    name: 'the log calls a batch durable before the fsync has ended',
    file: 'node/storage/wal/wal.ts',
    find: '    segment.file.write(pending.record.pieces, segment.position, (error) => {\n      this.#writing = false\n',
    replace:
      '    const bytes = Buffer.concat(pending.record.pieces)\n    segment.file.write([bytes], segment.position, () => {})\n' +
      '    const soon = (go: (error: StorageError | null) => void) => this.#disk.soon(() => go(null))\n' +
      '    soon((error) => {\n      this.#writing = false\n',
    breaks: 'rule 12',
    seed: 11,
  },
  {
    name: 'what was rewritten during a save counts as saved',
    file: 'node/raft/log.ts',
    find: '      if (!this.matches(entry)) {\n',
    replace: '      if (entry.index > this.lastIndex) {\n',
    breaks: 'rule 43',
    seed: 201,
  },
  {
    name: 'recovery does not write the last batch again',
    file: 'node/storage/wal/recovery.ts',
    find: '  const start = last?.at ?? at\n',
    replace: '  const start = last === null ? at : at\n',
    breaks: 'docs/internals/wal.md, recovery 5',
    seed: 35,
  },
  {
    name: 'a batch that found no room is left to be read back',
    file: 'node/storage/wal/wal.ts',
    find: '      leftover !== null &&\n      (leftover.segment',
    replace: '      leftover !== null &&\n      leftover.position < 0 &&\n      (leftover.segment',
    preset: 'hell',
    breaks: 'docs/internals/wal.md, saves',
    seed: 332,
  },
  {
    name: 'a segment is used again before its entries are compacted',
    file: 'node/storage/wal/wal.ts',
    find: 'oldest.lastIndex <= this.#floor &&',
    replace: 'oldest.lastIndex <= this.#last.index &&',
    breaks: 'docs/internals/wal.md, compaction',
    seed: 2,
  },
  {
    name: 'a segment gets its new header under its old name',
    file: 'node/storage/wal/wal.ts',
    find: '    this.#disk.move(oldest.path, unfinished, unnamed)\n',
    replace:
      '    const head = this.#headOf({ number, sizeBytes, isReused: true })\n' +
      '    file.write([head], 0, () => this.#disk.move(oldest.path, unfinished, unnamed))\n',
    breaks: 'docs/internals/wal.md, compaction',
    seed: 14,
  },
  {
    name: 'a segment is used again before it has its new name',
    file: 'node/storage/wal/wal.ts',
    find: '    const headed = next(() => this.#disk.move(unfinished, path, named))\n',
    replace:
      '    const headed = next(() => named(null))\n    this.#disk.soon(() => this.#disk.move(unfinished, path, () => {}))\n',
    breaks: 'docs/internals/wal.md, compaction',
    seed: 1,
  },
  {
    name: 'a torn last batch is taken for a whole one',
    file: 'node/storage/wal/segment.ts',
    find: '  if (view.getUint32(bodyEnd) !== checksum || view.getUint32(bodyEnd + 4) !== END_MAGIC) {\n',
    replace: '  if (view.getUint32(bodyEnd) !== checksum && header.bodyBytes < 64) {\n',
    breaks: 'rule 12',
    seed: 585,
  },
  // --- elections ---------------------------------------------------------------------------------
  {
    name: 'the vote is forgotten over a restart',
    file: 'node/raft/durability.ts',
    find: '    this.#vote = parts.hardState?.vote ?? null\n',
    replace: '    this.#vote = null\n',
    breaks: 'rule 1',
    seed: 1,
  },
  {
    name: 'the term is forgotten over a restart',
    file: 'node/raft/durability.ts',
    find: '    this.#term = parts.hardState?.term ?? 0\n',
    replace: '    this.#term = parts.log.lastTerm\n',
    breaks: 'paper 5.1',
    seed: 1,
  },
  {
    name: 'a node votes for two candidates in one term',
    file: 'node/raft/voting.ts',
    find: "  if (voter.vote !== null && voter.vote !== candidate) return 'already-voted'\n",
    replace: '',
    breaks: 'paper 5.2',
    seed: 1,
  },
  {
    name: 'a candidate with an older log gets votes',
    file: 'node/raft/log.ts',
    find: '    return lastTerm > this.lastTerm || (lastTerm === this.lastTerm && lastIndex >= this.lastIndex)\n',
    replace: '    return lastTerm + lastIndex >= 0\n',
    breaks: 'paper 5.4.1',
    seed: 17,
  },
  {
    name: 'half of an even number is a majority',
    file: 'node/raft/quorum.ts',
    find: '  return Math.floor(count / 2) + 1\n',
    replace: '  return Math.max(1, Math.ceil(count / 2))\n',
    breaks: 'paper 5.2',
    seed: 6,
  },
  {
    name: 'a candidate leads before its own vote is saved',
    file: 'node/raft/campaign.ts',
    find: "    if (result === 'won' && this.#votes.get(self) !== true) {\n",
    replace: "    if (result === 'won' && this.#votes.size === 0) {\n",
    breaks: 'rule 44',
    seed: 384,
  },
  {
    name: 'the target of a transfer counts its own vote before it is saved',
    file: 'node/raft/campaign.ts',
    find: "    this.#transitions.promise(self, { type: 'voteResponse', term, granted: true })\n",
    replace:
      "    if (transfer) this.onVoteResponse(self, { type: 'voteResponse', term, granted: true })\n" +
      "    else this.#transitions.promise(self, { type: 'voteResponse', term, granted: true })\n",
    breaks: 'rule 1, thesis 3.10',
    seed: 16,
  },
  {
    name: 'a late pre-vote counts as a vote',
    file: 'node/raft/campaign.ts',
    find: "    if (this.#core.role !== 'preCandidate' || message.askedTerm !== this.#core.term) return\n",
    replace:
      "    if (this.#core.role === 'follower' || message.askedTerm > this.#core.term) return\n",
    breaks: 'thesis 9.6',
    seed: 1,
  },
  {
    name: 'a node without a leader takes Appends of an older term',
    file: 'node/raft/raft.ts',
    find: '        if (message.term < this.term) {\n',
    replace: '        if (message.term < this.term && this.#leader !== null) {\n',
    breaks: 'paper 5.1, rule 24',
    seed: 22,
  },
  // --- replication -------------------------------------------------------------------------------
  {
    name: 'entries of older terms commit by counting',
    file: 'node/raft/leadership.ts',
    find: '    if (agreed <= this.#log.commitIndex || this.#log.termAt(agreed) !== this.#term) return\n',
    replace: '    if (agreed <= this.#log.commitIndex) return\n',
    breaks: 'rule 3, figure 8',
    seed: 10,
  },
  {
    name: 'a late Append cuts what follows it',
    file: 'node/raft/log.ts',
    find: '    if (firstNew === -1) return last\n',
    replace:
      '    if (firstNew === -1) {\n      if (last >= this.#commitIndex && last < this.lastIndex) this.#truncate(last + 1)\n      return last\n    }\n',
    breaks: 'rule 9',
    seed: 211,
  },
  {
    name: 'heartbeats carry a commit index beyond the match',
    file: 'node/raft/leadership.ts',
    find: '        commit: Math.min(progress.matchIndex, this.#log.commitIndex),\n',
    replace: '        commit: this.#log.commitIndex,\n',
    breaks: 'paper 5.3',
    seed: 9,
  },
  {
    name: 'entries are merged without the consistency check',
    file: 'node/raft/raft.ts',
    find: '    if (!this.#log.matches({ index: message.prevIndex, term: message.prevTerm })) {\n',
    replace: '    if (message.prevIndex > this.#log.lastIndex) {\n',
    breaks: 'paper 5.3',
    seed: 243,
  },
  {
    name: 'the leader does not back up to where the logs match',
    file: 'node/raft/progress.ts',
    find: '    this.becomeProbe(Math.max(Math.min(rejectedIndex, retryIndex + 1), this.matchIndex + 1))\n',
    replace: '    this.becomeProbe(Math.max(rejectedIndex + 1, this.matchIndex + 1))\n',
    breaks: 'paper 5.3',
    check: 'kind',
    seed: 2,
  },
  // --- reads -------------------------------------------------------------------------------------
  {
    name: 'a read is served without confirming leadership',
    file: 'node/raft/leadership.ts',
    find: '    if (!this.#reads.underWay || !this.#tracker.quorumAnswered(this.#reads.round)) return\n',
    replace: '    if (!this.#reads.underWay) return\n',
    breaks: 'rule 4',
    seed: 1,
  },
  {
    name: 'any asker confirms the leader',
    file: 'node/raft/leadership.ts',
    find: ' && this.#tracker.isQuorumWith(asker.peer)',
    replace: '',
    breaks: 'rule 59',
    seed: 119,
  },
  {
    name: 'an asker confirms a leader that has committed nothing',
    file: 'node/raft/leadership.ts',
    find: '!isConfirmed || !this.termCommitted',
    replace: '!isConfirmed',
    breaks: 'rule 59',
    seed: 57,
  },
  {
    name: 'a read joins a round that has already been sent',
    file: 'node/raft/read-rounds.ts',
    find: '    this.#waiting.push(requestId)\n',
    replace:
      '    if (this.#current !== null) this.#current.requestIds.push(requestId)\n' +
      '    else this.#waiting.push(requestId)\n',
    breaks: 'rule 26',
    seed: 227,
  },
  {
    name: 'a read is served before an entry of the term is committed',
    file: 'node/raft/leadership.ts',
    find: '    return this.#log.commitIndex >= this.#noopIndex\n',
    replace: '    return this.#log.commitIndex >= 1\n',
    breaks: 'rule 4',
    seed: 3,
  },
  {
    name: 'a read does not wait until its index is applied',
    file: 'node/replica/linearizable-reads.ts',
    find: '      if (index > appliedIndex) return true\n',
    replace: '      if (index < 0) return appliedIndex < 0\n',
    breaks: 'thesis 6.4',
    seed: 420,
  },
  ...MEMBER_BUGS,
  ...KEY_BUGS,
  ...ETCD_BUGS,
  ...APP_BUGS,
  ...BUSY_BUGS,
  ...CARRIER_BUGS,
  ...OPERATED_BUGS,
  ...DEFINED_BUGS,
  ...DELEGATION_BUGS,
  ...OBJECT_BUGS,
  ...HELD_BUGS,
  ...PACK_BUGS,
  // --- sessions and requests ---------------------------------------------------------------------
  {
    name: 'a repeated write runs again',
    file: 'node/state/sessions/sessions.ts',
    find: '    if (known !== undefined) {\n',
    replace: '    if (known !== undefined && command.sequence < 0) {\n',
    breaks: 'rule 10',
    seed: 585,
  },
  {
    name: 'replies are forgotten while the client still needs them',
    file: 'node/state/sessions/sessions.ts',
    find: '    this.#raiseFloor(id, session, Math.min(command.firstOutstanding, command.sequence))\n',
    replace: '    this.#raiseFloor(id, session, command.sequence)\n',
    breaks: 'thesis 6.3',
    seed: 585,
  },
  {
    name: 'forwarded requests are numbered from 1 in every life',
    file: 'node/replica/forwards.ts',
    find: '    this.#nextId = options.life * IDS_PER_LIFE + 1\n',
    replace: '    this.#nextId = 1\n',
    preset: 'hell',
    breaks: 'rule 27',
    seed: 339,
  },
  {
    name: 'the machine is not deterministic',
    file: 'node/state/applied-state.ts',
    find: '      for (let at = 0; at < commands.length; at++) {\n',
    replace:
      '      for (let at = 0; at < commands.length; at++) {\nif (Math.random() < 0.001 && outcomes.push(NOTHING)) continue\n',
    breaks: 'rule 13',
    seed: 346,
  },
  {
    name: 'only half of the commands of an entry run',
    file: 'node/state/applied-state.ts',
    find: '      for (let at = 0; at < commands.length; at++) {\n',
    replace:
      'for (let at = 0; at < commands.length; at++) {\nif (2 * at > commands.length) commands[at] = commands[0]\n',
    breaks: 'rule 13',
    seed: 346,
  },
  {
    name: 'a write gets the answer of its neighbour in the entry',
    file: 'node/replica/replica.ts',
    find: 'const outcome = outcomes[position]\n',
    replace: 'const outcome = outcomes[position ^ 1] ?? outcomes[position]\n',
    breaks: 'thesis 6.3',
    check: 'answers',
    seed: 346,
  },
  {
    name: 'two writes in one entry share a revision',
    file: 'node/state/applied-state.ts',
    find: '      for (let at = 0; at < commands.length; at++) {\n',
    replace:
      '      for (let at = 0; at < commands.length; at++) {\nif (outcomes.length > 0) this.#machine.skip?.(-1)\n',
    breaks: 'rule 14',
    check: 'answers',
    seed: 420,
  },
  {
    name: 'two sessions that are opened in one entry share an id',
    file: 'node/state/applied-state.ts',
    find: '      for (let at = 0; at < commands.length; at++) {\n',
    replace:
      'for (let at = 0; at < commands.length; at++) {\nif (commands[at]?.kind === "openSession" && commands[at - 1]?.kind === "openSession") this.#sessions.skip(-1)\n',
    breaks: 'rule 10',
    seed: 346,
  },
  {
    name: 'an entry is skipped between two batches that are applied',
    file: 'node/raft/log.ts',
    find: '    this.#appliedIndex += taken.length\n',
    replace:
      '    this.#appliedIndex += taken.length\n' +
      '    if (to < this.#commitIndex && to > 8) this.#appliedIndex++\n',
    breaks: 'rule 13',
    seed: 346,
  },
  // --- log time ----------------------------------------------------------------------------------
  {
    name: 'a member leaves out a time entry now and then',
    file: 'node/state/applied-state.ts',
    find: "entry.kind === 'time')",
    replace: "entry.kind === 'time' && Math.random() < 0.9)",
    breaks: 'rule 11',
    check: 'state-hash',
    seed: 346,
  },
  {
    name: 'sessions expire by the clock of each member',
    file: 'node/state/applied-state.ts',
    find: '    this.#sessions.advance(timeMs, this.#sessionTtlMs)\n',
    replace:
      '    this.#sessions.advance(timeMs + Math.floor(Math.random() * 1000), this.#sessionTtlMs)\n',
    breaks: 'rule 11',
    check: 'state-hash',
    seed: 346,
  },
  {
    name: 'log time runs ahead of the clocks',
    file: 'node/state/log-clock.ts',
    find: 'Math.min(nowMs - this.#readMs, GAP_MS_MAX)',
    replace: '2 * Math.min(nowMs - this.#readMs, GAP_MS_MAX)',
    breaks: 'rule 49',
    check: 'lease',
    seed: 434,
  },
  {
    name: 'ticks from before the last time entry count once more',
    file: 'node/state/log-clock.ts',
    find: '    this.#countedMs = this.#options.logTimeMs()\n',
    replace:
      '    const self = this as { fromMs?: number }\n' +
      '    this.#countedMs += this.#options.logTimeMs() - (self.fromMs ?? 0)\n' +
      '    self.fromMs = this.#options.logTimeMs()\n',
    breaks: 'rule 49',
    check: 'lease',
    seed: 434,
  },
  {
    name: 'a session expires after half its life',
    file: 'node/state/sessions/sessions.ts',
    find: 'shared.lastUsedMs + ttlMs <= timeMs',
    replace: 'shared.lastUsedMs + ttlMs / 2 <= timeMs',
    breaks: 'rule 49',
    seed: 346,
  },
  {
    name: 'an expired session is made again by asking',
    file: 'node/state/sessions/sessions.ts',
    find: "      mark('sessions: a command of no session')\n      return encode('expired')\n",
    replace: '      this.#open(command)\n      return this.#operate(command, run)\n',
    breaks: 'rule 50',
    seed: 346,
  },
  {
    name: 'a time entry does not mark the sessions used before it',
    file: 'node/state/sessions/sessions.ts',
    find: '        session.used = false\n',
    replace: '',
    breaks: 'thesis 6.3',
    seed: 346,
  },
  {
    name: 'using a session does not keep it',
    file: 'node/state/sessions/sessions.ts',
    find: '    session.used = true\n',
    replace: '',
    breaks: 'thesis 6.3',
    seed: 346,
  },
  {
    name: 'a late copy of a named write runs again',
    file: 'node/state/sessions/idempotency-keys.ts',
    find: '    if (isLate) {\n',
    replace: '    if (isLate && this.count < 0) {\n',
    breaks: 'rule 10',
    seed: 130,
  },
  {
    name: 'a repeated named write runs again',
    file: 'node/state/sessions/idempotency-keys.ts',
    find: '    if (known !== undefined) {\n',
    replace: '    if (known !== undefined && isLate) {\n',
    breaks: 'rule 10',
    seed: 435,
  },
  // --- founding ----------------------------------------------------------------------------------
  {
    name: 'a cluster is founded with N - 1 pledges',
    file: 'node/founding/rules.ts',
    find: '    foundersOf(offer).every((founder) => hasPledged(founder, offer, evidence)) ||\n',
    replace:
      '    foundersOf(offer).filter((founder) => hasPledged(founder, offer, evidence)).length >=\n' +
      '      Math.max(2, foundersOf(offer).length - 1) ||\n',
    breaks: 'founding F6',
    seed: 92,
  },
  {
    name: 'the node is bound before its first log is durable',
    file: 'node/runtime/founding-driver.ts',
    find: '      storage.save(batch, (error) => {\n        if (error !== null) return fatal(error.code, error.message)\n',
    replace:
      '    storage.save(batch, () => {})\n    this.#parts.transport.links.length\n    ;((go: (error: StorageError | null) => void) => go(null))((error) => {\n' +
      '      if (error !== null) return fatal(error.code, error.message)\n',
    breaks: 'founding F6',
    seed: 92,
  },
  {
    name: 'a pledge is not saved',
    file: 'node/storage/identity.ts',
    find: '    this.#disk.replace(this.#path, encodeIdentity(record))\n',
    replace:
      '    const booting = record.bootCounter !== this.#record.bootCounter\n' +
      '    const bytes = encodeIdentity(record)\n' +
      '    if (booting || record.clusterId !== null) this.#disk.replace(this.#path, bytes)\n',
    breaks: 'founding F3',
    seed: 358,
  },
  // --- one state ---------------------------------------------------------------------------------
  {
    name: 'a hash is sampled at the end of a batch',
    file: 'node/state/applied-state.ts',
    find: 'const noted = { index: entry.index, hash: this.hash() }',
    replace:
      'const now = (): string => this.hash()\n      const noted = { index: entry.index, get hash() { return now() } }',
    breaks: 'rule 51',
    seed: 92,
  },
  {
    name: 'a state is judged odd without a quorum',
    file: 'node/replica/divergence.ts',
    find: "voteResult(quorum, votes) !== 'won'",
    replace: "voteResult(quorum, votes) === 'lost'",
    breaks: 'rule 52',
    seed: 420,
  },
  {
    name: 'a member is not told that its state is odd',
    file: 'node/replica/divergence.ts',
    find: '        else say(to, verdict.agreed)\n',
    replace: '',
    breaks: 'rule 13',
    seed: 100,
  },
  // --- snapshots ---------------------------------------------------------------------------------
  {
    name: 'the log is dropped though its snapshot cannot be read',
    file: 'node/snapshots/snapshot-taking.ts',
    find: '      if (result instanceof StorageError) return this.#unusable(taking, result)\n',
    replace: '',
    breaks: 'rule 54',
    check: 'read-back',
    seed: 344,
  },
  {
    name: 'a client may use a session of which it knows only the id',
    file: 'node/state/sessions/sessions.ts',
    find: '    if (isSameKey(session.key, command.sessionKey)) return session\n',
    replace: '    if (session.key.length === command.sessionKey.length) return session\n',
    breaks: 'docs/internals/sessions.md',
    seed: 292,
  },
  {
    name: 'a client may use the highest sequence, and no snapshot can be made any more',
    file: 'protocol/protocol.ts',
    find: '  if (sequence > SEQUENCE_MAX) throw',
    replace: '  if (sequence > SEQUENCE_MAX + 1) throw',
    breaks: 'rule 53',
    isForFuzz: true,
    seed: 10,
  },
  {
    name: 'an installed snapshot is acknowledged before its base is durable',
    file: 'node/raft/log.ts',
    find: '    this.#stableIndex = Math.min(this.#stableIndex, id.index - 1)\n',
    replace: '    this.#stableIndex = id.index\n',
    breaks: 'rule 1',
    seed: 292,
  },
  {
    name: 'the log on disk is compacted beyond the snapshot',
    file: 'node/snapshots/snapshot-driver.ts',
    find: '    this.#parts.logStorage.compact(to)\n',
    replace: '    this.#parts.logStorage.compact(log.stableIndex)\n',
    breaks: 'paper 7',
    seed: 344,
  },
  {
    name: 'a snapshot is whole before the log of its node is durable up to it',
    file: 'node/snapshots/snapshot-taking.ts',
    find: 'if (taking.index > this.#parts.durableIndex())',
    replace: 'if (taking.index < 0)',
    breaks: 'rule 45',
    seed: 682,
  },
  {
    name: 'sessions are left out of the snapshot',
    file: 'node/state/applied-state.ts',
    find: 'piecesOf(meta, [sessions.pieces(), ',
    replace: 'piecesOf({ ...meta, sessions: 0 }, [[], ',
    breaks: 'rule 10',
    seed: 344,
  },
  {
    name: 'a snapshot takes every session for one in use',
    file: 'node/state/sessions/sessions.ts',
    find: '      record.u8(session.used ? 1 : 0)\n',
    replace: '      record.u8(1)\n',
    breaks: 'rule 11',
    check: 'state-hash',
    seed: 293,
  },
  {
    name: 'the snapshot of before goes when another is loaded, not when its base is durable',
    file: 'node/snapshots/snapshot-driver.ts',
    find: '    this.#installing = info\n',
    replace: '    this.#installing = info\n    this.#parts.storage.keepOnly([info])\n',
    breaks: 'paper 7',
    preset: 'hell',
    seed: 88,
  },
  {
    name: 'a node that closes lets go of the snapshot in force',
    file: 'node/snapshots/snapshot-driver.ts',
    find: '    if (this.#isClosed || this.#installing !== null) return\n',
    replace: '    if (this.#installing !== null) return\n',
    breaks: 'paper 7',
    preset: 'hell',
    seed: 64,
  },
  {
    name: 'a restart takes the newest snapshot, whether its log knows it or not',
    file: 'node/snapshots/snapshot-fetching.ts',
    find: '    const info = snapshotFor(recovered, found, clusterId)\n',
    replace: '    const info = found[0] ?? null\n',
    breaks: 'paper 7',
    preset: 'hell',
    seed: 61,
  },
]
