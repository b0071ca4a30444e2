/**
 * The examples of `raft-p2p cheat`. Each sheet is a script for sh. `# =>` shows a part of what the
 * command above prints: test/process/cli/cli-tools.test.ts runs each sheet and compares that.
 */
export interface CheatSheet {
  readonly help: string
  readonly script: string
}

export const CHEAT_SHEETS: Readonly<Record<string, CheatSheet>> = {
  keys: {
    help: 'write, read, list and delete',
    script: `# Write a value, and read it.
raft-p2p put example/menu/pizza pepperoni cheddar
raft-p2p get example/menu/pizza
# => pepperoni cheddar

# Any bytes, from stdin. --file FILE reads a file.
printf 'tomato' | raft-p2p put example/menu/soup -

# The keys that begin with a prefix.
raft-p2p list example/menu/ --keys-only
# => example/menu/soup

# A missing key is exit code 3.
raft-p2p get example/menu/salad || echo "exit code $?"
# => exit code 3

# Delete all keys of a prefix.
raft-p2p del --prefix example/menu/
# => OK 2`,
  },
  cas: {
    help: 'write only if a key is as you expect; counters',
    script: `# The first caller wins. Each later one gets exit code 3.
raft-p2p cas --absent example/room/owner ada
raft-p2p cas --absent example/room/owner bob || echo "taken"
# => taken

# Change a value only if it is still the one that you have read.
raft-p2p cas example/room/owner ada bob
# => OK example/room/owner = bob

# A counter needs no comparison: each increment counts once.
raft-p2p increment example/room/visits 5
# => OK example/room/visits = 5

raft-p2p del --prefix example/room/`,
  },
  txn: {
    help: 'change several keys together or not at all',
    script: `# Sell the last piece: the stock and the order change together.
raft-p2p put example/shop/stock 1
raft-p2p txn <<'END'
{ "compare": [{ "key": "example/shop/stock", "target": "value",
                "op": "=", "value": "1" }],
  "then": [{ "op": "put", "key": "example/shop/stock", "value": "0" },
           { "op": "put", "key": "example/shop/order", "value": "paid" }] }
END

raft-p2p get example/shop/order
# => paid

raft-p2p del --prefix example/shop/`,
  },
  watch: {
    help: 'act on each change',
    script: `# Each write has a revision.
revision=$(raft-p2p put example/mode on | sed 's/.*revision //; s/)//')
raft-p2p del example/mode

# A watch begins at a revision, or without --from at the next change.
# Without --limit it runs until Ctrl-C.
raft-p2p watch example/mode --from "$revision" --limit 2
# => delete example/mode

# For scripts: one JSON value a line.
raft-p2p watch example/mode --from "$revision" --limit 1 --json
# => "key":"example/mode","value":"on"`,
  },
  lease: {
    help: 'keys that go away by themselves',
    script: `# A key with a lease is deleted when the lease ends.
lease=$(raft-p2p lease grant 5m)
raft-p2p put example/online/web1 10.0.0.7 --lease "$lease"

# The five minutes begin anew. Repeat this while the service runs.
raft-p2p lease keepalive "$lease"

# End it now.
raft-p2p lease revoke "$lease"
raft-p2p get example/online/web1 || echo "offline"
# => offline`,
  },
  lock: {
    help: 'run a command on one machine at a time',
    script: `# Wait for the lock, run the command, and free the lock.
raft-p2p lock example -- echo "making the backup"
# => making the backup

# For cron: --wait 0 gives up at once. Here the outer command holds the lock.
raft-p2p lock example -- raft-p2p lock example --wait 0 -- true || echo "busy"
# => busy

# Each holder gets a higher token. Let the protected thing refuse lower ones.
raft-p2p lock example -- sh -c 'echo "my token is $RAFT_P2P_LOCK_TOKEN"'
# => my token is`,
  },
  elect: {
    help: 'choose one of several processes, and ask which it is',
    script: `# Wait to be elected as web1, and lead while the command runs.
# Here the command asks for the leader, as every machine can.
raft-p2p elect example web1 -- raft-p2p elect example
# => web1

# The command has ended, so there is no leader: exit code 3.
raft-p2p elect example || echo "exit code $?"
# => exit code 3`,
  },
  files: {
    help: 'store files in a bucket, list and fetch them',
    script: `# Make a bucket, and store a file in it.
raft-p2p bucket create example
echo 'pepperoni and cheddar' > menu.example.txt
raft-p2p files put menu.example.txt example/menus/pizza.txt

# A listing shows one level. --recursive shows all.
raft-p2p files ls example/menus/
# => pizza.txt

# Fetch it into a file, or with - to stdout.
raft-p2p files get example/menus/pizza.txt -
# => pepperoni and cheddar

# For rclone and other S3 clients, see: raft-p2p bucket access --help
raft-p2p files rm example --recursive --yes
raft-p2p bucket remove example
rm menu.example.txt`,
  },
  deploy: {
    help: 'deploy an app, give it a setting and a secret, and roll it back',
    script: `# Nodes with --functions run it. For a Workers project: raft-p2p deploy FOLDER
echo 'export default { fetch: () => new Response("one") }' > app.example.js
raft-p2p deploy example app.example.js
# => deployed example, version 1

# A new version replaces the old one on all machines.
echo 'export default { fetch: () => new Response("two") }' > app.example.js
raft-p2p deploy example app.example.js
# => deployed example, version 2

# Go back to the previous code.
raft-p2p functions rollback example
# => example is as it was, now version 3

# The app finds both in env. A secret comes from stdin.
raft-p2p functions set example GREETING hello
printf 'sesame' | raft-p2p functions secret example API_KEY
raft-p2p functions list
# => GREETING="hello"  API_KEY=[secret]

raft-p2p functions remove example
rm app.example.js`,
  },
  undo: {
    help: 'bring deleted keys back from a restore point',
    script: `# The cluster takes a restore point each hour. Take one now, then make a mistake.
raft-p2p put example/menu/pizza pepperoni
raft-p2p points take before the mistake
raft-p2p del --prefix example/menu/

# See what would change. --at 2h would choose an earlier point.
raft-p2p undo keys example/menu/ --dry-run
# => 1 to bring back

# The same works for \`undo files BUCKET\` and \`undo app NAME\`.
raft-p2p undo keys example/menu/ --yes
raft-p2p get example/menu/pizza
# => pepperoni

raft-p2p del --prefix example/menu/`,
  },
  backup: {
    help: 'back up everything, and begin a new cluster from it',
    script: `# Prepare a folder, and make a key. Keep a copy of the key elsewhere.
raft-p2p backup init backups --key-file backup.key
# => is ready

# Back up while writes go on. To repeat it each night, use: backup schedule
raft-p2p backup run backups --key-file backup.key
# => OK

# Make a data directory from it. The command prints how to start its node.
raft-p2p backup restore backups --key-file backup.key --data restored
# => raft-p2p join`,
  },
}
