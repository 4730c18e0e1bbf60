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
    userCreate: { needs: 'govern', apply: applyUserCreate },
    userInvite: { needs: 'govern', apply: applyUserInvite },
    userSet: { needs: 'govern', apply: applyUserSet },
    userDelete: { needs: 'govern', apply: applyUserDelete },
    userGrant: { needs: 'govern', apply: applyUserGrant },
    userRevoke: { needs: 'govern', apply: applyUserRevoke },
    keyCreate: { needs: 'own', apply: applyKeyCreate },
    keyInvite: { needs: 'own', apply: applyKeyInvite },
    keyLogin: { needs: 'self', apply: applyKeyLogin },
    keyRevoke: { needs: 'self', apply: applyKeyRevoke },
    keyUsed: { needs: 'server', apply: applyKeyUsed },
    policySet: { needs: 'govern', apply: applyPolicySet },
    policyDelete: { needs: 'govern', apply: applyPolicyDelete },
  },
  invariants: { all: checkUsers },
});
