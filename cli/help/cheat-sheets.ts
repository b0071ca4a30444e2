/**
 * The examples of `raft-p2p cheat`. Each sheet is a script for sh. `# =>` shows a part of what the
 * command above prints: test/process/cli/cli-tools.test.ts runs each sheet and compares that.
 * A sheet may be pasted into any cluster, so it changes only names that begin with `cheat`. It
 * passes --yes, because a question would take the next pasted line for its answer.
 */
export interface CheatSheet {
  readonly help: string
  readonly script: string
}

export const CHEAT_SHEETS: Readonly<Record<string, CheatSheet>> = {
  keys: {
    help: 'write, read, list and delete',
    script: `# Write a value, and read it.
raft-p2p put cheat/menu/pizza pepperoni cheddar
raft-p2p get cheat/menu/pizza
# => pepperoni cheddar

# Any bytes, from stdin. --file FILE reads a file.
printf 'tomato' | raft-p2p put cheat/menu/soup -

# The keys that begin with a prefix.
raft-p2p list cheat/menu/ --keys-only
# => cheat/menu/soup

# A missing key is exit code 3.
raft-p2p get cheat/menu/salad || echo "exit code $?"
# => exit code 3

# Delete all keys of a prefix.
raft-p2p del --prefix cheat/menu/ --yes
# => OK 2`,
  },
  cas: {
    help: 'write only if a key is as you expect; counters',
    script: `# The first caller wins. Each later one gets exit code 3.
raft-p2p cas --absent cheat/room/owner ada
raft-p2p cas --absent cheat/room/owner bob || echo "taken"
# => taken

# Change a value only if it is still the one that you have read.
raft-p2p cas cheat/room/owner ada bob
# => OK cheat/room/owner = bob

# A counter needs no comparison: each increment counts once.
raft-p2p increment cheat/room/visits 5
# => OK cheat/room/visits = 5

raft-p2p del --prefix cheat/room/ --yes`,
  },
  txn: {
    help: 'change several keys together or not at all',
    script: `# Sell the last piece: the stock and the order change together.
raft-p2p put cheat/shop/stock 1
raft-p2p txn <<'END'
{ "compare": [{ "key": "cheat/shop/stock", "target": "value",
                "op": "=", "value": "1" }],
  "then": [{ "op": "put", "key": "cheat/shop/stock", "value": "0" },
           { "op": "put", "key": "cheat/shop/order", "value": "paid" }] }
END

raft-p2p get cheat/shop/order
# => paid

raft-p2p del --prefix cheat/shop/ --yes`,
  },
  watch: {
    help: 'act on each change',
    script: `# Each write has a revision.
revision=$(raft-p2p put cheat/mode on | sed 's/.*revision //; s/)//')
raft-p2p del cheat/mode

# A watch begins at a revision, or without --from at the next change.
# Without --limit it runs until Ctrl-C.
raft-p2p watch cheat/mode --from "$revision" --limit 2
# => delete cheat/mode

# For scripts: one JSON value a line.
raft-p2p watch cheat/mode --from "$revision" --limit 1 --json
# => "key":"cheat/mode","value":"on"`,
  },
  lease: {
    help: 'keys that go away by themselves',
    script: `# A key with a lease is deleted when the lease ends.
lease=$(raft-p2p lease grant 5m)
raft-p2p put cheat/online/web1 10.0.0.7 --lease "$lease"

# The five minutes begin anew. Repeat this while the service runs.
raft-p2p lease keepalive "$lease"

# End it now.
raft-p2p lease revoke "$lease" --yes
raft-p2p get cheat/online/web1 || echo "offline"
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
raft-p2p bucket create cheat-sheet
echo 'pepperoni and cheddar' > menu.cheat.txt
raft-p2p files put menu.cheat.txt cheat-sheet/menus/pizza.txt

# A listing shows one level. --recursive shows all.
raft-p2p files ls cheat-sheet/menus/
# => pizza.txt

# Fetch it into a file, or with - to stdout.
raft-p2p files get cheat-sheet/menus/pizza.txt -
# => pepperoni and cheddar

# For rclone and other S3 clients, see: raft-p2p bucket access --help
raft-p2p files rm cheat-sheet/menus/pizza.txt
raft-p2p bucket remove cheat-sheet --yes
rm menu.cheat.txt`,
  },
  deploy: {
    help: 'deploy an app, give it a setting and a secret, and roll it back',
    script: `# Nodes with --functions run it. For a Workers project: raft-p2p deploy FOLDER
echo 'export default { fetch: () => new Response("one") }' > app.cheat.js
raft-p2p deploy cheat-sheet app.cheat.js
# => deployed cheat-sheet, version 1

# A new version replaces the old one on all machines.
echo 'export default { fetch: () => new Response("two") }' > app.cheat.js
raft-p2p deploy cheat-sheet app.cheat.js
# => deployed cheat-sheet, version 2

# Go back to the previous code.
raft-p2p functions rollback cheat-sheet
# => cheat-sheet has the code of version 1 again, now version 3

# The app finds both in env. A secret comes from stdin.
raft-p2p functions set cheat-sheet GREETING hello
printf 'sesame' | raft-p2p functions secret cheat-sheet API_KEY
raft-p2p functions list
# => GREETING="hello"  API_KEY=[secret]

raft-p2p functions remove cheat-sheet --yes
rm app.cheat.js`,
  },
  undo: {
    help: 'bring deleted keys back from a restore point',
    script: `# The cluster takes a restore point each hour. Take one now, then make a mistake.
raft-p2p put cheat/menu/pizza pepperoni
raft-p2p points take before the mistake
raft-p2p del --prefix cheat/menu/ --yes

# See what would change. --at 2h would choose an earlier point.
raft-p2p undo keys cheat/menu/ --dry-run
# => 1 to bring back

# The same works for \`undo files BUCKET\` and \`undo app NAME\`.
raft-p2p undo keys cheat/menu/ --yes
raft-p2p get cheat/menu/pizza
# => pepperoni

raft-p2p del --prefix cheat/menu/ --yes`,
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
# => raft-p2p start`,
  },
}
