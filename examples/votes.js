// A replicated application of your own, in 15 lines. On each machine: raft-p2p join <topic>
// --machine votes.js Then: raft-p2p call vote tea, and: raft-p2p ask counts
export default {
  name: 'votes',
  initial: {},
  commands: {
    vote(counts, drink) {
      if (typeof drink !== 'string' || drink === '') throw new Error('vote for a drink')
      counts[drink] = (counts[drink] ?? 0) + 1
      return counts[drink]
    },
  },
  queries: {
    counts: (counts) => counts,
  },
}
