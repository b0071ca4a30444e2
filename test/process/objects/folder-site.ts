/** One real node with the bucket `box`, and the programs that copy folders to and from it. */
import * as assert from 'uvu/assert'
import { type NodeOptions, Running, raft, runtimeCommand } from '../../support/process/harness.ts'
import { sdkClient, startS3Cluster } from '../../support/process/s3-cluster.ts'
import { outputOf, rcloneAt, startProgram } from './s3-programs.ts'

export async function startSite(cwd: string, given: NodeOptions = {}) {
  const {
    nodes,
    options,
    credentials,
    endpoints: [endpoint = ''],
  } = await startS3Cluster(1, given)
  const { env } = options
  const run = async (line: string, code = 0, runtime: 'node' | 'bun' | 'deno' = 'node') => {
    const end = await raft([...line.split(' '), '--json'], {
      env,
      cwd,
      runtime,
      deadlineMs: 120_000,
    })
    assert.is(end.code, code, `${line}\n${end.stdout}${end.stderr}`)
    return { ...JSON.parse(end.stdout), stderr: end.stderr }
  }
  const counts = async (line: string) => {
    const { files, replaced, present, stderr } = await run(line)
    assert.is(stderr, '')
    return [files, replaced, present]
  }
  const start = (line: string) =>
    new Running({ command: [...runtimeCommand('node'), ...line.split(' ')], env, cwd })
  const rclone = (line: string) =>
    outputOf(startProgram([...rcloneAt(endpoint), ...line.split(' ')], endpoint, credentials, cwd))
  await run('bucket create box')
  return { env, node: nodes[0], run, counts, start, rclone, sdk: sdkClient(endpoint, credentials) }
}
