// A replicated counter. On each machine: raft-p2p join <topic> --machine counter.js
// Then: raft-p2p call add 5, and: raft-p2p ask count
export default {
  name: 'counter-js',
  version: 1,
  initial: { count: 0 },
  commands: {
    add(state, amount) {
      if (!Number.isInteger(amount)) throw new Error('add a whole number')
      state.count += amount
      return state.count
    },
  },
  queries: {
    count: (state) => state.count,
  },
}
