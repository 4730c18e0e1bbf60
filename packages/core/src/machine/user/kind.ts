/** Registers the commands, rules and invariants of users, their keys, and policies. */
import { kind } from '../kind.ts';
import { USER_COMMANDS } from './commands.ts';
import { checkUsers } from './invariants.ts';
import { applyKeyCreate, applyKeyInvite, applyKeyLogin, applyKeyRevoke, applyKeyUsed } from './key.ts';
import { applyPolicyDelete, applyPolicySet } from './policy.ts';
import {
  applyUserCreate,
  applyUserDelete,
  applyUserGrant,
  applyUserInvite,
  applyUserRevoke,
  applyUserSet,
} from './user.ts';

export const USER = kind({
  commands: USER_COMMANDS,
  rules: {
    userCreate: { since: 4, needs: 'govern', apply: applyUserCreate },
    userInvite: { since: 4, needs: 'govern', apply: applyUserInvite },
    userSet: { since: 4, needs: 'govern', apply: applyUserSet },
    userDelete: { since: 4, needs: 'govern', apply: applyUserDelete },
    userGrant: { since: 4, needs: 'govern', apply: applyUserGrant },
    userRevoke: { since: 4, needs: 'govern', apply: applyUserRevoke },
    keyCreate: { since: 4, needs: 'own', apply: applyKeyCreate },
    keyInvite: { since: 6, needs: 'own', apply: applyKeyInvite },
    keyLogin: { since: 4, needs: 'self', apply: applyKeyLogin },
    keyRevoke: { since: 4, needs: 'self', apply: applyKeyRevoke },
    keyUsed: { since: 4, needs: 'server', apply: applyKeyUsed },
    policySet: { since: 4, needs: 'govern', apply: applyPolicySet },
    policyDelete: { since: 4, needs: 'govern', apply: applyPolicyDelete },
  },
  invariants: { all: checkUsers },
});
