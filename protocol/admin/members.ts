/** The operations on members, leadership, settings and the cluster's secret. */
import { isInteger, isObject, text } from '../../base/pure/shapes.ts'
import type { ChangeResult } from '../status.ts'
import {
  described,
  FLAG,
  field,
  list,
  object,
  optional,
  orNull,
  TEXT,
  WHOLE,
  whole,
} from './fields.ts'
import { ADMIN_WRITE, DRY_RUN, LOSSES, type Rows } from './row.ts'

/** The longest reference to a member: a memberId, a name, or the first digits of a node key. */
const ID_CHARS_MAX = 128

const MEMBER = field<string | number>(
  "a member's id, name, or the start of its key",
  (value) => isInteger(value, 0) || (value !== '' && text(ID_CHARS_MAX)(value)),
  { type: ['string', 'integer'] },
)
const PERIOD = whole('a non-negative integer of milliseconds')
const SETTINGS = field<Readonly<Record<string, number | string | boolean>>>(
  'an object of names and values',
  isObject,
  { type: 'object' },
)
const CONDITIONS = {
  dryRun: DRY_RUN,
  ifConfig: optional(
    whole('the index of a configuration', 1),
    'make the change only if this is still the `configIndex` that `config.get` returns',
  ),
}
const OF_MEMBER = {
  id: described(MEMBER, 'the node to act on'),
  ...CONDITIONS,
}
const LOSE_DATA = optional(FLAG, 'go on even if the member has the last copy of an object')
const ROTATION = {
  revoke: optional(FLAG, "renew the cluster's secret, and tell no client the new one"),
  graceMs: optional(PERIOD, 'how long the old tokens stay valid'),
}
const REMOVAL = {
  ...ROTATION,
  revoke: optional(
    FLAG,
    "revoke the cluster's secret even if the topic alone admits nodes. Any other cluster always does",
  ),
  loseData: LOSE_DATA,
}

export const CHANGE = object<ChangeResult>({
  configIndex: WHOLE,
  changes: described(list(TEXT), 'one sentence each'),
  dryRun: FLAG,
  voters: list(WHOLE),
  learners: list(WHOLE),
  revoked: optional(FLAG, "whether the removal of a member revokes the cluster's secret"),
  losses: optional(LOSSES),
})
const CHANGING = { ...ADMIN_WRITE, result: CHANGE }

/** node/runtime/member-admin.ts runs these operations. */
export const MEMBER_OPERATIONS = {
  'members.add': {
    ...CHANGING,
    summary: 'admit a node that waits, as a stand-by',
    command: 'members add',
    args: OF_MEMBER,
  },
  'members.remove': {
    ...CHANGING,
    summary: 'a member leaves for good',
    command: 'members remove',
    args: { ...OF_MEMBER, ...REMOVAL },
  },
  'members.promote': {
    ...CHANGING,
    summary: 'a stand-by becomes a voter',
    command: 'members promote',
    args: OF_MEMBER,
  },
  'members.replace': {
    ...CHANGING,
    summary: 'a stand-by votes in place of a voter',
    command: 'members replace',
    args: {
      ...OF_MEMBER,
      with: optional(MEMBER, 'the stand-by that votes instead'),
      ...REMOVAL,
    },
  },
  'members.away': {
    ...CHANGING,
    summary: 'mark a member as often away',
    command: 'members away',
    args: { ...OF_MEMBER, off: optional(FLAG, 'end the mark') },
  },
  'leader.transfer': {
    ...CHANGING,
    summary: 'hand leadership over',
    command: 'leader transfer',
    args: { to: optional(MEMBER, 'the next leader'), ...CONDITIONS },
  },
  leave: {
    ...CHANGING,
    summary: "this node leaves the cluster, stops, and erases the cluster's secret",
    command: 'leave',
    hasPlan: true,
    args: { oneVoter: optional(FLAG, 'if two voters would be left, make one of them a stand-by') },
  },
  'token.rotate': {
    ...CHANGING,
    summary: 'renew the secret, and with it all tokens',
    command: 'token rotate',
    hasPlan: true,
    args: ROTATION,
  },
  invite: {
    ...ADMIN_WRITE,
    summary: 'an invitation for new machines',
    command: 'invite',
    args: {
      once: optional(FLAG, 'for one machine only'),
      validMs: optional(PERIOD, 'how long the invitation is valid'),
    },
    result: object({ clusterId: orNull(TEXT), key: orNull(TEXT) }),
  },
  // The settings hold no secret, so the role that reads the status may read them.
  'config.get': {
    role: 'read',
    effect: 'read',
    summary: 'the settings that all nodes share',
    command: 'config get',
    route: ['GET', '/v1/config'],
    args: {},
    result: object({ configIndex: WHOLE, settings: SETTINGS }),
  },
  'config.set': {
    ...CHANGING,
    summary: 'change the settings that all nodes share',
    command: 'config set',
    route: ['PUT', '/v1/config'],
    args: { settings: SETTINGS, ...CONDITIONS },
  },
} as const satisfies Rows
