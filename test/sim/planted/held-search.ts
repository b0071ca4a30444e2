/** Runs one test file on a copy of the checkout that has a mutant. */
import { execFile, execFileSync } from 'node:child_process'
import { cpSync, existsSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** Returns whether the test fails. Throws if it does not run, as when the mutant does not build. */
export async function failsWith(
  root: string,
  [test = '', ...given]: readonly string[],
  mutant: { readonly file: string; readonly source: string },
): Promise<boolean> {
  const copy = mkdtempSync(join(tmpdir(), 'rp-mutant-'))
  try {
    const listed = execFileSync('git', ['ls-files', '-coz', '--exclude-standard'], { cwd: root })
    for (const path of `${listed}`.split('\0'))
      if (path !== '' && existsSync(join(root, path))) cpSync(join(root, path), join(copy, path))
    symlinkSync(join(root, 'node_modules'), join(copy, 'node_modules'))
    writeFileSync(join(copy, mutant.file), mutant.source)
    const flags = test.startsWith('test/process/') ? [] : ['--no-build']
    const args = ['run', '-s', 'test:all', '--', test, ...given, ...flags]
    const output = await new Promise<string>((resolve) =>
      execFile('npm', args, { cwd: copy, maxBuffer: 2 ** 28 }, (_, stdout, stderr) =>
        resolve(stdout + stderr),
      ),
    )
    if (/^\d+ passed, 0 failed/m.test(output)) return false
    if (/^ +FAIL +.*"/m.test(output)) return true
    throw new Error(`the tests of ${test} must run, but its output is:\n${output}`)
  } finally {
    rmSync(copy, { recursive: true, force: true })
  }
}
