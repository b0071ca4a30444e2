/**
 * Decides whether a test file passed. uvu ends with exit code 0 when a `before` hook throws, when
 * `after.each` throws, when a test rejects with `undefined` and when `.run()` is forgotten, so the
 * exit code alone proves nothing: the file must print exactly one summary with Passed = Total > 0.
 * Pure.
 */
import { patience } from '../support/patience.ts'
import type { Plan } from './plan.ts'
import type { Finished } from './run-file.ts'

/**
 * Reasons for which a test may be skipped in CI. Anything else skipped there is a failure: it would
 * go unseen.
 */
export const SKIPS_ALLOWED_IN_CI: readonly RegExp[] = [
  /^volumes need \/dev\/fuse and mount namespaces$/,
  /^there is no C compiler with linux\/fuse\.h$/,
  /^(network namespaces|namespaces of process ids): not permitted here$/,
  /^(tmpfs mount|loop devices|memory cgroups|tracing): not permitted here$/,
  /^nftables with NAT is not available here$/,
  /^Prometheus is not installed here$/,
  /^python3 is not installed here$/,
  /^(ps|strace) is not installed here$/,
  /^wrk is not installed here$/,
  /^(zsh|fish) is not installed here$/,
  /^(nginx|caddy|javac) is not installed here$/,
  /^(etcd|etcdctl|traefik|kube-apiserver|kubectl|patroni|initdb) is not installed here$/,
  /^(kubeadm|kube-controller-manager|kube-scheduler) is not installed here$/,
  /^(vault|grpcurl|promtool|python3-etcd3) is not installed here$/,
  /^(aws|rclone|restic|litestream|tofu|minio|sqlite3|jq) is not installed here$/,
  /^(minio-client|boto3-python|aws-sdk-2) is not installed here$/,
  /^a C compiler for Linux is not installed here$/,
  /^(keepalived|pebble|ntfy|systemd-nspawn) is not installed here$/,
  /^(debootstrap|qemu-aarch64|libc6-arm64-cross|flock) is not installed here$/,
  /^(docker(d|-registry|-compose|-buildx)?|runc|busybox|mariadbd|gitea|valkey-server) is not installed here$/,
  /^BusyBox is not installed here$/,
  /^the registry does not answer here$/,
  /^the frameworks cannot be installed here$/,
  /^this is no git checkout$/,
  /^no browser is installed here$/,
  /^another user: not permitted here$/,
  /^version [\d.]+: its commit is not in the history here$/,
]

/** How much of each error is repeated at the end of a run. */
const REASON_LINES = 5
const REASON_CHARS = 180

export interface Verdict {
  readonly passed: number
  /** At least 1 when there is a problem. */
  readonly failed: number
  readonly skipped: number
  readonly skipReasons: readonly string[]
  /** What the file did less of because this is the short run: `3 of 20 rounds of kill -9`. */
  readonly shortened: readonly string[]
  /** Empty when the file passed. */
  readonly problems: readonly string[]
  /**
   * Each test that failed and the first lines of its error; the end of the output when no test says
   * what went wrong.
   */
  readonly reasons: readonly string[]
}

interface Summary {
  readonly total: number
  readonly passed: number
  readonly skipped: number
}

/** With `strict`, a test that is skipped for lack of a program fails. */
export function judge(
  plan: Plan,
  finished: Finished,
  options: { readonly ci: boolean; readonly strict: boolean },
): Verdict {
  const text = stripColour(finished.output)
  const summaries = readSummaries(text)
  const skipReasons = reasonsAfter('SKIP', text)
  const [summary] = summaries
  const problems = [
    ...processProblems(plan, finished),
    ...summaryProblems(summaries, skipReasons),
    ...plan.forgottenSuites.map((name) => `suite "${name}" is declared but never run`),
  ]
  for (const reason of skipReasons) {
    if (options.strict && reason.endsWith(' installed here')) {
      problems.push(`--strict needs every program, but ${reason}`)
    } else if (options.ci && !SKIPS_ALLOWED_IN_CI.some((allowed) => allowed.test(reason))) {
      problems.push(`skipped for a reason that is not allowed in CI: ${reason}`)
    }
  }
  const passed = summary?.passed ?? 0
  const unfinished = (summary?.total ?? 0) - passed
  return {
    passed,
    failed: problems.length > 0 ? Math.max(1, unfinished) : 0,
    skipped: Math.max(summary?.skipped ?? 0, skipReasons.length),
    skipReasons,
    shortened: reasonsAfter('SHORTER', text),
    problems,
    reasons: problems.length > 0 ? reasonsIn(text) : [],
  }
}

function reasonsIn(text: string): string[] {
  // uvu prints `FAIL suite "test"`, the message and a difference, then the stack.
  const [before = '', ...failures] = text.split(/^ +FAIL +/m)
  if (failures.length === 0) return linesOf(before).slice(-REASON_LINES)
  return failures.flatMap((failure) => {
    const [test = '', ...error] = linesOf(failure.split(/^ +at /m, 1)[0] ?? '')
    return [test, ...error.slice(0, REASON_LINES).map((line) => `  ${line}`)]
  })
}

function linesOf(text: string): string[] {
  const isNoise = /^\s*(at .*|(Total|Passed|Skipped|Duration): .*)?$/
  const lines = text.split('\n').filter((line) => !isNoise.test(line))
  return lines.map((line) => line.trim().slice(0, REASON_CHARS))
}

function processProblems(plan: Plan, finished: Finished): string[] {
  if (finished.timedOut) {
    return [
      `did not end within ${(plan.timeoutMs * patience()) / 1000} s (a leaked server or timer?); killed`,
    ]
  }
  const problems: string[] = []
  if (finished.exitCode !== 0) problems.push(`exit code ${finished.exitCode}`)
  if (finished.leftovers.length > 0) {
    const commands = finished.leftovers.map((command) => command.slice(0, REASON_CHARS))
    problems.push(`left processes behind; killed ${commands.join(', ')}`)
  }
  return problems
}

function summaryProblems(summaries: readonly Summary[], reasons: readonly string[]): string[] {
  const [summary] = summaries
  if (summary === undefined) return ['printed no summary: it never ran its tests to the end']
  if (summaries.length > 1) return ['printed more than one summary']
  const problems: string[] = []
  if (summary.passed !== summary.total) {
    problems.push(`${summary.passed} of ${summary.total} tests passed`)
  }
  if (summary.total === 0 && reasons.length === 0) problems.push('ran no test')
  if (summary.skipped > 0 && reasons.length === 0) {
    problems.push('skipped tests without a printed `SKIP <reason>` line (or uses .only)')
  }
  return problems
}

function readSummaries(text: string): Summary[] {
  const pattern =
    /^ {2}Total: {5}(\d+)\n(?:[^\n]*\n)*? {2}Passed: {4}(\d+)\n(?:[^\n]*\n)*? {2}Skipped: {3}(\d+)$/gm
  return [...text.matchAll(pattern)].map(([, total, passed, skipped]) => ({
    total: Number(total),
    passed: Number(passed),
    skipped: Number(skipped),
  }))
}

/** uvu prints its bullets without a newline, so a reason may follow them on one line. */
function reasonsAfter(word: 'SKIP' | 'SHORTER', text: string): string[] {
  const lines = text.matchAll(new RegExp(`^(?:.*• )?${word} (.+)$`, 'gm'))
  return [...lines].map((match) => (match[1] ?? '').trim())
}

function stripColour(text: string): string {
  return text.replaceAll(new RegExp(`${String.fromCharCode(27)}\\[[0-9;]*m`, 'g'), '')
}
