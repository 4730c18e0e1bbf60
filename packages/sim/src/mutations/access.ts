/** Planted bugs of users, keys and permits. */
import type { Mutation } from './mutation.ts';

const WHERE = { budget: 40, workload: 'access', profile: 'flaky', hosts: 3 } as const;

/** The planted bugs. */
export const ACCESS_MUTATIONS: readonly Mutation[] = [
  {
    ...WHERE,
    name: 'permit-not-checked',
    summary: 'a command takes effect whatever has changed since a host allowed it',
    rewrites: [{ find: '!stillHolds(state, by, atMs, command)', replace: 'false' }],
  },
  {
    ...WHERE,
    name: 'permit-not-proposed',
    summary: 'a host leaves the permit out of its proposal',
    rewrites: [{ find: 'pending.principal, pending.permit)', replace: 'pending.principal)' }],
  },
  {
    ...WHERE,
    name: 'permit-dated-late',
    summary: 'a permit gets the index at which it is proposed, not the one at which it was checked',
    rewrites: [
      {
        find: 'PERMIT_SINCE ? permit : {}',
        replace: 'PERMIT_SINCE && permit !== undefined ? { ...permit, checkedAt: this.#state.index } : {}',
      },
    ],
  },
  {
    ...WHERE,
    name: 'permit-off-by-one',
    summary: 'a permit covers the next entry too',
    rewrites: [{ find: 'checkedAt: state.index,', replace: 'checkedAt: state.index + 1,' }],
  },
  {
    ...WHERE,
    name: 'permit-outlives-grant',
    summary: 'a permit holds for as long as its user exists',
    rewrites: [{ find: 'user.modifiedIndex > checkedAt', replace: 'false' }],
  },
  {
    ...WHERE,
    name: 'permit-outlives-key',
    summary: 'a permit holds although its key was revoked',
    rewrites: [
      {
        find: 'if (permit.key !== undefined) {',
        replace: "if (state.table('key').get(permit.key ?? '') !== undefined) {",
      },
    ],
  },
  {
    ...WHERE,
    name: 'permit-of-former-key',
    summary: 'a permit holds for a new key with the same secret',
    rewrites: [{ find: 'key.createdIndex > checkedAt', replace: 'false' }],
  },
  {
    ...WHERE,
    name: 'permit-outlives-expiry',
    summary: 'a key expires only for new requests',
    rewrites: [{ find: 'key.expiresAtMs <= atMs', replace: 'false', file: 'machine/permit' }],
  },
  {
    ...WHERE,
    name: 'expiry-by-own-clock',
    summary: 'each host compares the expiry of a key with its own clock',
    rewrites: [
      {
        find: 'this.#replica.apply(entry, confState)',
        replace: '(Object.assign(this.state, { wallMs: this.#wallMs }), this.#replica.apply(entry, confState))',
      },
      { find: 'key.expiresAtMs <= atMs', replace: 'key.expiresAtMs <= (state.wallMs ?? atMs)', file: 'machine/permit' },
    ],
  },
  {
    ...WHERE,
    name: 'permit-outlives-source',
    summary: 'a permit holds although its flake is no longer approved',
    rewrites: [{ find: 'if (command.withdraw !== undefined) accessChanged(tx);', replace: '' }],
  },
  {
    ...WHERE,
    name: 'permit-outlives-project',
    budget: 120,
    summary: 'the approved flakes of a deleted project count for a new one with its name',
    rewrites: [{ find: 'if (found.project.approved !== undefined) accessChanged(tx);', replace: '' }],
  },
  {
    ...WHERE,
    name: 'grants-outlive-project',
    summary: 'a new project has the grants of a deleted one with its name',
    rewrites: [{ find: 'dropGrantsIn(tx, name);', replace: '' }],
  },
  {
    ...WHERE,
    name: 'keys-outlive-user',
    summary: 'a new user has the keys of a deleted one with that name',
    rewrites: [{ find: 'if (key.user === name) tx.delete(key);', replace: ';' }],
  },
  {
    ...WHERE,
    name: 'disabled-user-accepted',
    summary: 'hosts accept a disabled user',
    rewrites: [{ find: 'user === undefined || user.disabled', replace: 'user === undefined', file: 'access/decide' }],
  },
  {
    ...WHERE,
    name: 'key-beyond-its-user',
    summary: 'a machine key keeps a role that its user has lost',
    rewrites: [{ find: '[...own, ...owner.holders]', replace: 'own.length > 0 ? own : owner.holders' }],
  },
  {
    ...WHERE,
    name: 'grant-in-every-project',
    summary: 'a grant in one project counts in the others',
    rewrites: [
      {
        find: 'one.project === undefined || one.project === project',
        replace: 'one.project === undefined || project !== undefined',
        file: 'model/role',
      },
    ],
  },
  {
    ...WHERE,
    name: 'invitation-used-twice',
    summary: 'a login does not use up its invitation',
    rewrites: [{ find: 'usedFor: id, ', replace: '' }],
  },
  {
    ...WHERE,
    name: 'second-login-told-yes',
    summary: 'the second client with an invitation is taken for the first one',
    rewrites: [{ find: 'get(usedFor)?.secretHash === secretHash', replace: 'get(usedFor) !== undefined' }],
  },
  {
    ...WHERE,
    name: 'invitation-outlives-maker',
    summary: 'invitations stay valid when their maker loses a role',
    rewrites: [
      {
        find: 'function dropInvitationsBy(tx: Transaction, name: string): void {',
        replace: 'function dropInvitationsBy(tx: Transaction, name: string): void { return;',
      },
    ],
  },
  {
    ...WHERE,
    name: 'owner-grants-any-role',
    summary: 'a user who may grant roles can grant stronger ones',
    rewrites: [
      {
        find: 'const refusal = cannotGive(tx, grant) ?? tooManyGrants(user, grant);',
        replace: 'const refusal = cannotGive({ state: tx.state }, grant) ?? tooManyGrants(user, grant);',
      },
    ],
  },
  {
    ...WHERE,
    name: 'key-makes-keys',
    summary: 'a machine key can create further keys',
    rewrites: [{ find: "tx.state.table('key').get(used)?.type === 'machine'", replace: 'false' }],
  },
  {
    ...WHERE,
    name: 'last-admin-counts-itself',
    summary: 'the last admin counts as another admin',
    rewrites: [{ find: 'other.name !== user.name && isAdmin(other)', replace: 'isAdmin(other)' }],
  },
  {
    ...WHERE,
    name: 'disabled-admin-counts',
    summary: 'a disabled admin counts as another admin',
    rewrites: [{ find: 'return !disabled && covers(', replace: 'return covers(' }],
  },
  {
    ...WHERE,
    workload: 'agents',
    name: 'agent-speaks-for-others',
    summary: 'an agent may report about other hosts',
    rewrites: [{ find: 'command.hostId !== host.id', replace: 'false', file: 'loop/confinement' }],
  },
  {
    ...WHERE,
    workload: 'agents',
    name: 'agent-acts-as-leader',
    summary: "an agent may propose the leader's commands about its host",
    rewrites: [{ find: "needsOf(command) !== 'host'", replace: 'false', file: 'loop/confinement' }],
  },
  {
    ...WHERE,
    workload: 'agents',
    name: 'agent-names-its-sender',
    summary: 'the leader believes the sender that a proposal names',
    rewrites: [{ find: 'mayComeFrom(state, from, proposal) && ', replace: '' }],
  },
  {
    ...WHERE,
    workload: 'agents',
    name: 'agent-cannot-report',
    summary: 'the leader takes no reports from agents',
    rewrites: [{ find: "needsOf(command) !== 'host'", replace: 'true', file: 'loop/confinement' }],
  },
];
