/**
 * The package `raft-p2p/chunks`: the object store's parts for bulk data, for a program with a state
 * machine of its own.
 */

export { isDiskFull } from '../../base/files/disk-full.ts'
export { inChunks } from '../../base/in-chunks.ts'
export { MemberCalls, type StreamingNode } from '../../protocol/member-calls.ts'
export { ChunkFiles } from './chunk-files.ts'
