/** Frames as a reader of a trace wants to see them: one short line, every field that matters. */
import type { RaftMessage } from '../../node/raft/messages.ts'
import type { PeerFrame } from '../../node/transport/transport.ts'

export function describeFrame(frame: PeerFrame): string {
  switch (frame.type) {
    case 'raft':
      return describeMessage(frame.message)
    case 'founding':
      return `founding (${frame.body.length} bytes)`
    case 'forward':
      return `forward ${frame.requestId} ${frame.request}`
    case 'forwardReply':
      return frame.replies
        .map(({ requestId, position, outcome, index }) => {
          return `forwardReply ${requestId}.${position} ${outcome} at ${index}`
        })
        .join(', ')
    case 'removed':
    case 'report':
    case 'invitation':
      return frame.type
    case 'memberProof':
      return `memberProof of ${frame.proofs.length / 32} epochs`
    case 'placed':
      return `placed ${frame.writes.length} writes at ${frame.index}/${frame.term}`
    case 'stateHash':
      return `stateHash ${frame.hash} at ${frame.index}`
    case 'leaderView':
    case 'reach':
      return `${frame.type} of term ${frame.term}`
    case 'renewals':
    case 'renewalsReply':
      return `${frame.type} ${frame.serial} of term ${frame.term} (${frame.renewals.length} leases)`
    case 'stream':
      return `stream ${frame.streamId} ${frame.event} ${frame.at} (${frame.body.length} bytes)`
    case 'snapshotPull':
      return `snapshotPull ${frame.checksum.slice(0, 8)} at ${frame.offset}`
    case 'snapshotChunk':
      return `snapshotChunk ${frame.checksum.slice(0, 8)} at ${frame.offset} (${frame.bytes.length} bytes)`
  }
}

export function describeMessage(message: RaftMessage): string {
  const head = `${message.type} term ${message.term}`
  switch (message.type) {
    case 'append': {
      const { prevIndex, prevTerm, entries, commit } = message
      const what = entries.map(({ index, term, kind }) => `${index}/${term}${kind[0]}`).join(' ')
      return `${head} after ${prevIndex}/${prevTerm} [${what}] commit ${commit}`
    }
    case 'appendResponse':
      return message.accepted
        ? `${head} matches ${message.matchIndex}`
        : `${head} rejects ${message.rejectedIndex}, hint ${message.hintIndex}/${message.hintTerm}`
    case 'heartbeat':
      return `${head} commit ${message.commit} round ${message.readRound}`
    case 'heartbeatResponse':
      return `${head} round ${message.readRound}`
    case 'delegateCommit':
      return `${head} up to ${message.index}`
    case 'askStable':
      return `${head} round ${message.readRound}`
    case 'stableResponse':
      return `${head} round ${message.readRound} stable ${message.stableIndex}`
    case 'preVote':
    case 'requestVote':
      return `${head} last ${message.lastIndex}/${message.lastTerm}${'transfer' in message && message.transfer ? ' (transfer)' : ''}`
    case 'preVoteResponse':
    case 'voteResponse':
      return `${head} ${message.granted ? 'granted' : 'refused'}`
    case 'installSnapshot': {
      const { lastIncludedIndex, lastIncludedTerm, checksum } = message
      return `${head} last ${lastIncludedIndex}/${lastIncludedTerm} file ${checksum.slice(0, 8)}`
    }
    default:
      return head
  }
}
