/** Random commands about users, keys and policies, for property tests. */
import * as fc from 'fast-check';
import type { Grant } from '../model/user/role.ts';
import { keyIdOf } from '../model/user/user.ts';
import type { Command } from './command.ts';

const name = fc.constantFrom('ops', 'dev');
const secretHash = fc.constantFrom('a', 'b', 'c').map((digit) => digit.repeat(64));
const id = secretHash.map(keyIdOf);
const grant = fc.constantFrom<Grant>(
  { role: 'admin' },
  { role: 'owner', project: 'default' },
  { role: 'member', project: 'shop' },
);

/** Any of these commands. */
export const arbitraryUserCommand: fc.Arbitrary<Command> = fc
  .oneof(
    fc.record({ type: fc.constantFrom('userCreate', 'userDelete', 'policyDelete'), name }),
    fc.record({
      type: fc.constantFrom('userInvite', 'keyCreate'),
      name,
      grant,
      secretHash,
      ttlSeconds: fc.constantFrom(1, 3600),
    }),
    fc.record({ type: fc.constantFrom('userGrant', 'userRevoke'), name, grant }),
    fc.record({ type: fc.constant('userSet'), name, disabled: fc.boolean() }),
    fc.record({ type: fc.constant('keyInvite'), secretHash, ttlSeconds: fc.constant(3600) }),
    fc.record({ type: fc.constant('keyLogin'), invitation: id, secretHash }),
    fc.record({ type: fc.constant('keyRevoke'), id }),
    fc.record({ type: fc.constant('keyUsed'), id, hostId: fc.constantFrom(1, 2) }),
    fc.record({ type: fc.constant('policySet'), name, text: name, language: fc.constantFrom(405, 406) }),
  )
  .map((command) => ({ ...command }));
