// timeout: 300 s
// long
/** The library and the commands name the same losses on nodes that cannot, and only try. */
import { test } from 'uvu'
import { haveRelease, releaseCli } from '../../support/release.ts'
import { compareFrontEnds } from './front-ends.ts'

if (haveRelease('0.5.0')) compareFrontEnds(['admin'], releaseCli('0.5.0'))
else {
  test.skip('on nodes of 0.5.0')
  test.run()
}
