/** The ASN.1 of ACME. Pebble judges whole requests in test/process/unattended/. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { certificateId } from '../../../../server/domains/der.ts'
import { LOCAL_CERTIFICATE } from '../../../support/network/certificate.ts'

test("a certificate's id has the issuer's key and the serial that OpenSSL prints", () => {
  const parts = [
    '5B38B99F538D14250555B12D65AFE866C3A152AA',
    '146CE8D233FB508EA9C94342029C9C1D418FD24E',
  ]
  assert.is(
    certificateId(LOCAL_CERTIFICATE.cert),
    parts.map((hex) => Buffer.from(hex, 'hex').toString('base64url')).join('.'),
  )
})

test.run()
