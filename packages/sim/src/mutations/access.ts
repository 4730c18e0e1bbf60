/** Planted bugs of users, keys and permits. */
import { bug, type Mutation } from './mutation.ts';

const WHERE = { budget: 40, workload: 'access', profile: 'flaky', hosts: 3 } as const;

export const ACCESS_MUTATIONS: readonly Mutation[] = [
  bug('permit-not-checked', 'a command takes effect whatever has changed since a host allowed it', WHERE, {
    find: '!stillHolds(state, by, atMs, command)',
    replace: 'false',
  }),
  bug('permit-not-proposed', 'a host leaves the permit out of its proposal', WHERE, {
    find: 'pending.principal, pending.permit)',
    replace: 'pending.principal)',
  }),
  bug(
    'permit-dated-late',
    'a permit gets the index at which it is proposed, not the one at which it was checked',
    WHERE,
    {
      find: '{ principal, host, ...permit }',
      replace: '{ principal, host, ...(permit && { ...permit, checkedAt: this.#state.index }) }',
    },
  ),
  bug('permit-off-by-one', 'a permit covers the next entry too', WHERE, {
    find: 'checkedAt: state.index,',
    replace: 'checkedAt: state.index + 1,',
  }),
  bug('permit-outlives-grant', 'a permit holds for as long as its user exists', WHERE, {
    find: 'user.modifiedIndex > checkedAt',
    replace: 'false',
  }),
  bug('permit-outlives-key', 'a permit holds although its key was revoked', WHERE, {
    find: 'if (permit.key !== undefined) {',
    replace: "if (state.table('key').get(permit.key) !== undefined) {",
  }),
  bug('permit-of-former-key', 'a permit holds for a new key with the same secret', WHERE, {
    find: 'key.createdIndex > checkedAt',
    replace: 'false',
  }),
  bug('permit-outlives-expiry', 'a key expires only for new requests', WHERE, {
    find: 'key.expiresAtMs <= atMs',
    replace: 'false',
    file: 'machine/permit',
  }),
  bug(
    'expiry-by-own-clock',
    'each host compares the expiry of a key with its own clock',
    WHERE,
    {
      find: 'this.#replica.apply(entry, confState)',
      replace: '(Object.assign(this.state, { wallMs: this.#wallMs }), this.#replica.apply(entry, confState))',
    },
    { find: 'key.expiresAtMs <= atMs', replace: 'key.expiresAtMs <= (state.wallMs ?? atMs)', file: 'machine/permit' },
  ),
  bug('permit-outlives-source', 'a permit holds although its flake is no longer approved', WHERE, {
    find: 'if (command.withdraw !== undefined) accessChanged(tx);',
    replace: '',
  }),
  bug(
    'permit-outlives-project',
    'the approved flakes of a deleted project count for a new one with its name',
    { ...WHERE, budget: 120 },
    { find: 'if (found.project.approved !== undefined) accessChanged(tx);', replace: '' },
  ),
  bug('grants-outlive-project', 'a new project has the grants of a deleted one with its name', WHERE, {
    find: 'dropGrantsIn(tx, name);',
    replace: '',
  }),
  bug('keys-outlive-user', 'a new user has the keys of a deleted one with that name', WHERE, {
    find: 'if (key.user === name) tx.delete(key);',
    replace: ';',
  }),
  bug('disabled-user-accepted', 'hosts accept a disabled user', WHERE, {
    find: 'user === undefined || user.disabled',
    replace: 'user === undefined',
    file: 'access/decide',
  }),
  bug('key-beyond-its-user', 'a machine key keeps a role that its user has lost', WHERE, {
    find: '[...own, ...owner.holders]',
    replace: 'own.length > 0 ? own : owner.holders',
  }),
  bug('grant-in-every-project', 'a grant in one project counts in the others', WHERE, {
    find: 'one.project === undefined || one.project === project',
    replace: 'one.project === undefined || project !== undefined',
    file: 'model/user/role',
  }),
  bug('invitation-used-twice', 'a login does not use up its invitation', WHERE, { find: 'usedFor: id, ', replace: '' }),
  bug('second-login-told-yes', 'the second client with an invitation is taken for the first one', WHERE, {
    find: 'get(usedFor)?.secretHash === secretHash',
    replace: 'get(usedFor) !== undefined',
  }),
  bug('invitation-outlives-maker', 'invitations stay valid when their maker loses a role', WHERE, {
    find: 'function dropInvitationsBy(tx: Transaction, name: string): void {',
    replace: 'function dropInvitationsBy(tx: Transaction, name: string): void { return;',
  }),
  bug(
    'owner-grants-any-role',
    'a user who may grant roles can grant stronger ones',
    { ...WHERE, profile: 'calm' },
    {
      find: 'const refusal = cannotGive(tx, grant) ?? tooManyGrants(user, grant);',
      replace: 'const refusal = cannotGive({ state: tx.state }, grant) ?? tooManyGrants(user, grant);',
    },
  ),
  bug('key-makes-keys', 'a machine key can create further keys', WHERE, {
    find: "tx.state.table('key').get(used)?.type === 'machine'",
    replace: 'false',
  }),
  bug('last-admin-counts-itself', 'the last admin counts as another admin', WHERE, {
    find: 'other.name !== user.name && isAdmin(other)',
    replace: 'isAdmin(other)',
  }),
  bug('disabled-admin-counts', 'a disabled admin counts as another admin', WHERE, {
    find: 'return !disabled && covers(',
    replace: 'return covers(',
  }),
  bug(
    'agent-speaks-for-others',
    'an agent may report about other hosts',
    { ...WHERE, workload: 'agents' },
    { find: 'command.hostId !== host.id', replace: 'false', file: 'loop/confinement' },
  ),
  bug(
    'agent-acts-as-leader',
    "an agent may propose the leader's commands about its host",
    { ...WHERE, workload: 'agents' },
    { find: "needsOf(command) !== 'host'", replace: 'false', file: 'loop/confinement' },
  ),
  bug(
    'agent-names-its-sender',
    'the leader believes the sender that a proposal names',
    { ...WHERE, workload: 'agents' },
    { find: 'mayComeFrom(state, from, proposal) && ', replace: '' },
  ),
  bug(
    'agent-cannot-report',
    'the leader takes no reports from agents',
    { ...WHERE, workload: 'agents' },
    { find: "needsOf(command) !== 'host'", replace: 'true', file: 'loop/confinement' },
  ),
];
