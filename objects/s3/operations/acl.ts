/**
 * The ACLs `private` and `public-read`. As in S3, the ACL of a bucket decides only who may list it,
 * and a bucket policy can make objects public whatever their ACL.
 */
import { invalid, ObjectError } from '../../errors.ts'
import { gather } from '../../store.ts'
import { payloadOf } from '../payload.ts'
import { type Answer, xmlAnswer } from '../request.ts'
import { OWNER, OWNER_IDS } from '../values.ts'
import { Element, type Fields } from '../xml.ts'
import { isPublicRead } from './attributes.ts'
import { configure, readBucket } from './buckets.ts'
import { type Operation, type S3Call, SETTINGS_BYTES_MAX } from './call.ts'
import { describe } from './get.ts'

const ROOT = 'AccessControlPolicy'
const ALL_USERS = 'http://acs.amazonaws.com/groups/global/AllUsers'

export const getObjectAcl: Operation = async (call) =>
  aclAnswer((await describe(call)).attributes.isPublic)

export const getBucketAcl: Operation = async (call) =>
  aclAnswer((await readBucket(call)).isListable)

export const putObjectAcl: Operation = async (call) => {
  const { store, caller, bucket, key } = call
  await store.change(caller, { type: 'setAcl', bucket, key, isPublic: await asksForPublic(call) })
  return {}
}

export const putBucketAcl: Operation = async (call) =>
  configure(call, { isListable: await asksForPublic(call) })

function aclAnswer(isPublic = false): Answer {
  const grant = (type: string, grantee: Fields, Permission: string): Fields => ({
    [`Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="${type}"`]: grantee,
    Permission,
  })
  const Grant = [
    isPublic ? grant('Group', { URI: ALL_USERS }, 'READ') : null,
    grant('CanonicalUser', OWNER, 'FULL_CONTROL'),
  ]
  return xmlAnswer(ROOT, { Owner: OWNER, AccessControlList: { Grant } })
}

async function asksForPublic(call: S3Call): Promise<boolean> {
  const body = await gather(payloadOf(call, SETTINGS_BYTES_MAX).bytes)
  const isInHeaders = [...call.headers].some(
    ([name, value]) => /^x-amz-(acl$|grant-)/.test(name) && value !== '',
  )
  if (body.length > 0 === isInHeaders)
    throw new ObjectError(
      'InvalidRequest',
      `an ACL must be given in headers such as x-amz-acl or in the body, but is in ${body.length > 0 ? 'both' : 'neither'}`,
    )
  if (body.length === 0) return isPublicRead(call.headers)
  const list = Element.parse(body, ROOT)
    .only('Owner', 'AccessControlList')
    .child('AccessControlList')
  const grants = (list?.only('Grant').all('Grant') ?? []).map((grant) => {
    const grantee = grant.only('Grantee', 'Permission').child('Grantee')
    // In MinIO's ACLs the owner has no ID.
    const name =
      grantee?.text('URI') || grantee?.text('ID') || grantee?.text('EmailAddress') || OWNER.ID
    return `${grant.required('Permission')} for ${OWNER_IDS.includes(name) ? OWNER.ID : name}`
  })
  const known = [`READ for ${ALL_USERS}`, `FULL_CONTROL for ${OWNER.ID}`] as const
  const other = grants.find((one) => !known.some((text) => text === one))
  if (other !== undefined) throw invalid('a grant', known.join(' or '), other, 'NotImplemented')
  return grants.includes(known[0])
}
