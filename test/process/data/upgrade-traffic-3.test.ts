// timeout: 400 s
// long
/** A cluster of 0.3.0 is upgraded under traffic. */
import { test } from 'uvu'
import { haveRelease } from '../../support/release.ts'
import { endTraffic, upgradeUnderTraffic } from './upgrade-traffic.ts'

const withRelease = haveRelease('0.3.0') ? test : test.skip

test.after(endTraffic)

withRelease('no acknowledged write is lost, whichever version leads', () =>
  upgradeUnderTraffic('0.3.0'),
)

test.run()
