/**
 * Ongaro's thesis where it goes beyond the paper: 3.10, 4.2.3, 6.2, 6.4, 9.6 and 10.2.1. Each test
 * quotes what it checks.
 */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { bytesOf, Cluster, type ClusterNode, termsOf } from '../support/raft/raft-cluster.ts'

function indexOf(result: ReturnType<ClusterNode['raft']['propose']>): number {
  assert.ok(result.ok)
  return result.ok ? result.id.index : 0
}

const transfer = suite('3.10 leadership transfer')

transfer(
  '"The prior leader stops accepting new client requests." "The prior leader fully updates the target server\'s log to match its own" "The prior leader sends a TimeoutNow request to the target server."',
  () => {
    const cluster = new Cluster({ size: 3 })
    const leader = cluster.lead('n1')
    cluster.cut.add('n1>n3')
    const index = indexOf(leader.raft.propose('command', bytesOf('x')))
    cluster.settle()
    let told = 0
    cluster.hold = ({ message }) => {
      if (message.type === 'timeoutNow') told++
      return false
    }
    assert.ok(leader.raft.transferLeadership(cluster.node('n3').peer))
    cluster.settle()
    assert.equal(leader.raft.propose('command', bytesOf('y')), {
      ok: false,
      reason: 'transferring',
    })
    assert.is(told, 0, 'the target is behind')
    cluster.cut.clear()
    cluster.tick(9)
    assert.is(told, 1)
    assert.is(cluster.leader, cluster.node('n3'))
    assert.ok(cluster.node('n3').raft.log.commitIndex >= index)
  },
)

transfer(
  '"If leadership transfer does not complete after about an election timeout, the prior leader aborts the transfer and resumes accepting client requests."',
  () => {
    const cluster = new Cluster({ size: 3 })
    const leader = cluster.lead('n1')
    cluster.cut.add('n1>n3')
    indexOf(leader.raft.propose('command', bytesOf('x')))
    assert.ok(leader.raft.transferLeadership(cluster.node('n3').peer))
    cluster.tick(10)
    indexOf(leader.raft.propose('command', bytesOf('y')))
    assert.is(leader.raft.role, 'leader')
  },
)

transfer(
  '25: a late TimeoutNow after an aborted transfer is ignored unless its sender is still followed in that term',
  () => {
    const cluster = new Cluster({ size: 3 })
    const leader = cluster.lead('n1')
    cluster.hold = ({ message }) => message.type === 'timeoutNow'
    leader.raft.transferLeadership(cluster.node('n3').peer)
    cluster.settle()
    assert.is(cluster.held.length, 1)
    const late = cluster.held
    cluster.held = []
    cluster.hold = null
    cluster.lead('n2')
    const { term } = cluster.node('n2').raft
    for (const flight of late) cluster.deliver(flight)
    cluster.tick(30)
    assert.is(cluster.leader, cluster.node('n2'))
    assert.is(cluster.node('n2').raft.term, term)
  },
)

transfer('only another voter can be the target, and a learner told to campaign does not', () => {
  const cluster = new Cluster({ size: 3, learners: 1 })
  const leader = cluster.lead('n1')
  const learner = cluster.node('n4')
  for (const target of [leader.peer, learner.peer, 'stranger.1']) {
    assert.not.ok(leader.raft.transferLeadership(target))
  }
  learner.raft.step(leader.peer, { type: 'timeoutNow', term: leader.raft.term })
  cluster.settle()
  assert.is(learner.raft.role, 'follower')
  assert.is(cluster.leader, leader)
})

const disruption = suite('4.2.3 and 6.2 disruptive servers')

disruption(
  '4.2.3: "if a server receives a RequestVote request within the minimum election timeout of hearing from a current leader, it does not update its term or grant its vote."',
  () => {
    const cluster = new Cluster({ size: 3 })
    const leader = cluster.lead('n1')
    cluster.tick(2)
    const ask = { type: 'requestVote', term: 99, lastIndex: 99, lastTerm: 99 } as const
    for (const node of cluster.nodes) node.raft.step('removed.1', { ...ask, transfer: false })
    cluster.settle()
    for (const node of cluster.nodes) assert.is(node.raft.term, leader.raft.term)
    assert.is(leader.raft.role, 'leader')
    // ... but a node that has not heard the leader for that long votes.
    const voter = cluster.node('n2')
    for (let i = 0; i < 10; i++) voter.raft.tick()
    voter.raft.step(cluster.node('n3').peer, { ...ask, transfer: false })
    cluster.drain(voter)
    assert.is(voter.raft.term, 99)
    assert.is(voter.raft.vote, cluster.node('n3').peer)
  },
)

disruption(
  '4.2.3: a transfer may disturb: "those RequestVote messages can include a special flag to represent this behavior"',
  () => {
    const cluster = new Cluster({ size: 3 })
    cluster.lead('n1')
    cluster.node('n1').raft.transferLeadership(cluster.node('n2').peer)
    cluster.settle()
    assert.is(cluster.leader, cluster.node('n2'))
  },
)

disruption(
  '6.2: "A leader in Raft steps down if an election timeout elapses without a successful round of heartbeats to a majority of its cluster"',
  () => {
    const cluster = new Cluster({ size: 5 })
    const leader = cluster.lead('n1')
    cluster.tick(3)
    // Two others are a quorum with it, whatever the rest does.
    cluster.crash(cluster.node('n4'))
    cluster.crash(cluster.node('n5'))
    cluster.tick(50)
    assert.is(leader.raft.role, 'leader')
    // One-way: it hears no other node, and all others hear it.
    for (const name of ['n2', 'n3']) cluster.cut.add(`${name}>n1`)
    let ticks = 0
    while (leader.raft.role === 'leader' && ticks < 100) {
      cluster.tick()
      ticks++
    }
    assert.ok(ticks <= 21, `${ticks} ticks`)
    // It has sent `resigned`, so that the others need not wait for a timeout (rule 22).
    assert.is.not(cluster.node('n2').raft.leader, leader.peer)
  },
)

disruption(
  '24: a node of a higher term answers lower-term messages, so that the leader steps down and the cluster goes on',
  () => {
    const cluster = new Cluster({ size: 3, logs: { n3: [1, 7] } })
    cluster.isolate('n3')
    const leader = cluster.lead('n1')
    const index = indexOf(leader.raft.propose('command', bytesOf('x')))
    cluster.settle()
    cluster.heal()
    cluster.tick(60)
    const next = cluster.elect()
    assert.ok(next.raft.term > 7)
    cluster.tick(5)
    for (const node of cluster.nodes) assert.is(node.raft.leader, next.peer)
    // n3's own entry of term 7 was never committed, but it may win with it; what was committed is
    // there in any case.
    if (next !== cluster.node('n3')) assert.is(termsOf(cluster.node('n3'))[index - 1], 2)
  },
)

const preVote = suite('9.6 pre-vote')

preVote(
  '"a candidate only increments its term if it first learns from a majority of the cluster that they would be willing to grant the candidate their votes"',
  () => {
    const cluster = new Cluster({ size: 3 })
    cluster.hold = ({ message }) => message.type === 'preVoteResponse'
    const node = cluster.campaign('n1')
    cluster.settle()
    assert.is(node.raft.role, 'preCandidate')
    assert.is(node.raft.term, 1)
    assert.equal(
      cluster.nodes.map(({ raft }) => raft.vote),
      [null, null, null],
    )
    cluster.release()
    assert.is(node.raft.term, 2)
  },
)

preVote(
  'rule 7: a node cut off for an hour returns without raising a term, and the leader stays',
  () => {
    for (const size of [3, 5]) {
      const cluster = new Cluster({ size })
      const leader = cluster.lead('n1')
      const { term } = leader.raft
      cluster.isolate('n2')
      cluster.tick(3600)
      assert.is(cluster.node('n2').raft.term, term)
      // It reaches the others before the leader, and its log is as good as theirs: they hear the
      // leader, and refuse.
      cluster.heal()
      cluster.cut.add('n1>n2')
      cluster.cut.add('n2>n1')
      cluster.tick(200)
      assert.is(cluster.leader, leader)
      assert.is(cluster.node('n2').raft.term, term)
      for (let i = 0; i < 10; i++) indexOf(leader.raft.propose('command', bytesOf(`${i}`)))
      cluster.heal()
      cluster.tick(50)
      assert.is(cluster.leader, leader)
      assert.is(leader.raft.term, term)
      assert.equal(termsOf(cluster.node('n2')), termsOf(leader))
    }
  },
)

preVote('rule 7: a leader that was cut off steps down, and finds its successor undisturbed', () => {
  const cluster = new Cluster({ size: 3 })
  const old = cluster.lead('n1')
  cluster.isolate('n1')
  cluster.tick(60)
  assert.is.not(old.raft.role, 'leader')
  const next = cluster.elect()
  const { term } = next.raft
  cluster.tick(1000)
  cluster.heal()
  cluster.tick(50)
  assert.is(cluster.leader, next)
  assert.is(next.raft.term, term)
  assert.is(old.raft.leader, next.peer)
})

preVote('a late grant of another term does not count', () => {
  const cluster = new Cluster({ size: 3 })
  const node = cluster.campaign('n1')
  const from = cluster.node('n2').peer
  node.raft.step(from, {
    type: 'preVoteResponse',
    term: 1,
    askedTerm: 0,
    granted: true,
    leaderAlive: false,
  })
  assert.is(node.raft.role, 'preCandidate')
  node.raft.step(from, {
    type: 'preVoteResponse',
    term: 1,
    askedTerm: 1,
    granted: true,
    leaderAlive: false,
  })
  assert.is(node.raft.role, 'candidate')
})

preVote(
  'rule 7: chained partial partitions are measured: a chain keeps the leader in its middle, or moves it there',
  () => {
    for (const [size, links] of [
      [3, ['n1-n2', 'n2-n3']],
      [5, ['n1-n2', 'n2-n3', 'n3-n4', 'n4-n5']],
    ] as const) {
      for (const first of ['n1', 'n3']) {
        const cluster = new Cluster({ size })
        const leader = cluster.lead(first)
        const { term } = leader.raft
        for (const a of cluster.nodes) {
          for (const b of cluster.nodes) {
            const linked = links.some(
              (l) => l === `${a.name}-${b.name}` || l === `${b.name}-${a.name}`,
            )
            if (!linked) cluster.cut.add(`${a.name}>${b.name}`)
          }
        }
        let led = 0
        for (let i = 0; i < 600; i++) {
          cluster.tick()
          const present = cluster.leader
          if (present?.raft.propose('command', bytesOf('x')).ok) cluster.settle()
          if (present !== undefined && present.raft.log.commitIndex === present.raft.log.lastIndex)
            led++
        }
        const raised = (cluster.leader?.raft.term ?? 0) - term
        console.log(
          `chain of ${size}, ${first} led: ${led} of 600 ticks served, ${raised} terms more`,
        )
        assert.ok(led > 450, `served in ${led} of 600 ticks`)
        assert.ok(raised <= 2, `${raised} elections`)
      }
    }
  },
)

const reads = suite('6.4 reads without the log')

reads(
  '"If the leader has not yet marked an entry from its current term committed, it waits until it has done so."',
  () => {
    const cluster = new Cluster({ size: 3, logs: { n1: [1, 2], n2: [1, 2], n3: [1, 2] } })
    cluster.hold = ({ message }) => message.type === 'appendResponse'
    const leader = cluster.lead('n1')
    assert.ok(leader.raft.readIndex(1))
    cluster.tick(5)
    assert.equal(leader.reads, [], 'the no-op of this term is not committed')
    cluster.release()
    cluster.tick(2)
    assert.equal(leader.reads, [{ requestId: 1, index: 3 }])
  },
)

reads(
  '"The leader saves its current commit index in a local variable readIndex" and "issues a new round of heartbeats and waits for their acknowledgments from a majority of the cluster"',
  () => {
    const cluster = new Cluster({ size: 5 })
    const leader = cluster.lead('n1')
    cluster.settle()
    const noted = leader.raft.log.commitIndex
    cluster.hold = ({ message }) => message.type === 'heartbeatResponse'
    leader.raft.readIndex(1)
    cluster.settle()
    assert.is(cluster.held.length, 4)
    const answers = cluster.held
    cluster.held = []
    cluster.hold = null
    cluster.deliver(answers[0] as (typeof answers)[0])
    cluster.deliver(answers[0] as (typeof answers)[0])
    cluster.drain(leader)
    assert.equal(leader.reads, [], 'two of five')
    indexOf(leader.raft.propose('command', bytesOf('x')))
    cluster.deliver(answers[1] as (typeof answers)[0])
    cluster.drain(leader)
    assert.equal(leader.reads, [{ requestId: 1, index: noted }])
  },
)

reads(
  '"This optimization" of one round for many reads: a read that comes while a round is under way waits for the next one',
  () => {
    const cluster = new Cluster({ size: 3 })
    const leader = cluster.lead('n1')
    cluster.hold = ({ message }) => message.type === 'heartbeatResponse'
    leader.raft.readIndex(1)
    leader.raft.readIndex(2)
    cluster.settle()
    leader.raft.readIndex(3)
    cluster.settle()
    const first = cluster.held
    cluster.held = []
    for (const { from, message } of first) leader.raft.step(from, message)
    cluster.drain(leader)
    assert.equal(
      leader.reads.map(({ requestId }) => requestId),
      [1, 2],
    )
    cluster.settle()
    cluster.release()
    cluster.drain(leader)
    assert.equal(
      leader.reads.map(({ requestId }) => requestId),
      [1, 2, 3],
    )
  },
)

reads('answers of learners do not confirm; a single voter confirms itself', () => {
  const cluster = new Cluster({ size: 3, learners: 2 })
  const leader = cluster.lead('n1')
  cluster.settle()
  for (const name of ['n2', 'n3']) cluster.cut.add(`${name}>n1`)
  leader.raft.readIndex(1)
  cluster.tick(5)
  assert.equal(leader.reads, [])
  const alone = new Cluster({ size: 1, learners: 1 })
  alone.isolate('n2')
  alone.lead('n1').raft.readIndex(7)
  alone.settle()
  assert.equal(
    alone.node('n1').reads.map(({ requestId }) => requestId),
    [7],
  )
})

const parallel = suite('10.2.1 writing in parallel')

parallel(
  '"the leader can write to its disk in parallel with replicating to the followers"; "it uses its own match index to indicate the latest entry to have been durably written to its disk"',
  () => {
    const cluster = new Cluster({ size: 3 })
    const leader = cluster.lead('n1')
    cluster.crash(cluster.node('n3'))
    leader.slowDisk = true
    const index = indexOf(leader.raft.propose('command', bytesOf('x')))
    cluster.settle()
    assert.is(cluster.node('n2').disk.entries.length, index, 'the follower has it first')
    assert.ok(leader.raft.log.commitIndex < index, 'one disk of three is no majority')
    cluster.finishSave(leader)
    cluster.settle()
    assert.is(leader.raft.log.commitIndex, index)
  },
)

parallel(
  '"The leader may even commit an entry before it has been written to its own disk, if a majority of followers have written it to their disks; this is still safe."',
  () => {
    const cluster = new Cluster({ size: 3 })
    const leader = cluster.lead('n1')
    leader.slowDisk = true
    const index = indexOf(leader.raft.propose('command', bytesOf('x')))
    cluster.settle()
    assert.is(leader.raft.log.commitIndex, index)
    cluster.crash(leader)
    leader.slowDisk = false
    assert.ok(leader.disk.entries.length < index)
    cluster.restart(leader)
    const next = cluster.elect()
    cluster.tick(8)
    assert.is.not(next, leader)
    assert.is(new TextDecoder().decode(leader.raft.log.entryAt(index)?.payload), 'x')
  },
)

transfer.run()
disruption.run()
preVote.run()
reads.run()
parallel.run()
