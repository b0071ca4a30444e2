/**
 * The line that an instance prints before it deletes or overwrites the files of facets, the child
 * objects of a Durable Object. Its host then does not take them for lost (folder/file-guard.ts).
 */
export const FACETS_LINE = 'raft-p2p facets are deleted'
