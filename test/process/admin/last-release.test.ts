// timeout: 300 s
// long
/** The library and the commands of this build administer nodes of the last release. */
import { test } from 'uvu'
import { haveRelease, LAST_RELEASE, releaseCli } from '../../support/release.ts'
import { compareFrontEnds } from './front-ends.ts'

/** Those nodes neither erase their secret nor close ACLs, so their answers differ. */
const CHANGED = ['leave', 'buckets.public', 'buckets.public-prefix'] as const

if (haveRelease(LAST_RELEASE)) compareFrontEnds(['admin'], releaseCli(LAST_RELEASE), CHANGED)
else {
  test.skip('on nodes of the last release')
  test.run()
}
