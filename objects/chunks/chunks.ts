/**
 * The package `raft-p2p/chunks`: the object store's parts for bulk data, for a program with a state
 * machine of its own.
 */

export { inChunks } from '../../base/in-chunks.ts'
export { MemberCalls, type StreamingNode } from '../../protocol/member-calls.ts'
export { ChunkFiles, isDiskFull } from './chunk-files.ts'
