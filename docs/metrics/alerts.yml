# Alert rules for Prometheus (docs/operating/metrics.md).
groups:
  - name: raft-p2p
    rules:
      - alert: RaftP2pNodeDown
        expr: up{job=~"raft-p2p.*"} == 0
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} does not answer, or refuses the token.'
          description: 'Start the node. After `raft-p2p token rotate`, give Prometheus the new token.'

      - alert: RaftP2pNoLeader
        expr: raft_p2p_server_has_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} knows no leader, and takes no writes.'
          description: 'Run `raft-p2p status` on this machine and on another one.'

      - alert: RaftP2pNoVoterToSpare
        expr: raft_p2p_server_voters_alive == raft_p2p_server_voters_needed > 1 and raft_p2p_server_is_leader == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'One more failure stops all writes.'
          description: 'Start the missing voter, or run `raft-p2p join` on another machine.'

      # Each node reports the findings of the whole cluster, so this rule joins them.
      - alert: RaftP2pFinding
        expr: max by (job, kind, severity) (raft_p2p_finding{severity!="notice"})
        for: 2m
        annotations:
          summary: 'The cluster {{ $labels.job }} has the finding {{ $labels.kind }}.'
          description: '`raft-p2p status` names the members, and says what to do.'

      - alert: RaftP2pBehind
        expr: raft_p2p_server_is_ready == 0 and raft_p2p_server_has_leader == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} does not catch up with the leader.'
          description: 'Look at its disk and at its link to the leader.'

      - alert: RaftP2pLinkDown
        expr: raft_p2p_network_active_peers == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has no link to {{ $labels.peer }}.'
          description: 'Start that node, or open its port in the firewall.'

      - alert: RaftP2pLeaderChangesOften
        expr: increase(raft_p2p_server_leader_changes_seen_total[15m]) > 4
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has seen more than 4 leaders in 15 minutes.'
          description: 'Look for a slow disk or a busy CPU. On a slow network raise `election`.'

      - alert: RaftP2pWritesFail
        expr: rate(raft_p2p_server_proposals_failed_total[5m]) > 0.01 * rate(raft_p2p_server_writes_total[5m])
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'More than 1 of 100 writes fail on {{ $labels.instance }}.'
          description: 'Run `raft-p2p status`, and look at the errors that clients get.'

      - alert: RaftP2pSlowFsync
        expr: histogram_quantile(0.99, rate(raft_p2p_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '1 of 100 fsyncs takes more than 250 ms on {{ $labels.instance }}.'
          description: 'Give the node a faster disk, or one of its own.'

      - alert: RaftP2pSlowCommits
        expr: histogram_quantile(0.99, rate(raft_p2p_server_commit_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '1 of 100 writes takes more than 500 ms on {{ $labels.instance }}.'
          description: 'Compare the fsync times and the round trips of the voters.'

      - alert: RaftP2pEventLoopStalls
        expr: histogram_quantile(0.99, rate(raft_p2p_event_loop_lag_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The event loop of {{ $labels.instance }} stalls for more than 250 ms.'
          description: 'Give the node a CPU core of its own, and no swap.'

      - alert: RaftP2pCopiesMissing
        expr: raft_p2p_objects_missing_copies > 0 and raft_p2p_server_is_leader == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: 'Copies of objects have been missing for an hour.'
          description: '`raft-p2p status` says what repair waits for.'
