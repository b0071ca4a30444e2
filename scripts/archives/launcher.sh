#!/bin/sh
# The command of an archive. It resolves all links once, so that Node and the product come from the
# same version, also during an upgrade.
raft_launcher=$(readlink -f -- "$0" 2>/dev/null || command -p readlink -f -- "$0") || exit
exec "${raft_launcher%/bin/*}/runtime/node" "${raft_launcher%/bin/*}/dist/node/raft-p2p.cjs" "$@"
