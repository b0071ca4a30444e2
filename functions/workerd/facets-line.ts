/** The line that an instance prints before it deletes or overwrites the files of facets itself. */
export const FACETS_LINE = 'raft-p2p facets are deleted'
