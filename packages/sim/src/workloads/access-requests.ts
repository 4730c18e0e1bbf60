/**
 * Generates the requests of the workload `access`. Many come in pairs: one request uses a right while the other revokes
 * it.
 */
import { assert } from '@n3x/core/base/assert';
import type { Random } from '@n3x/core/base/random';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type Grant, ROLE_NAMES } from '@n3x/core/model/user/role';
import { type Key, keyIdOf } from '@n3x/core/model/user/user';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import type { Sender } from '../checkers/access-model.ts';
import type { RoutedCommand } from './admission.ts';

const USERS = ['ops', 'dev', 'web', 'qa'];
const PROJECTS = ['shop', 'blog'];
const SOURCES = ['github:example/one', 'github:example/two'];
/** Lifetimes of keys. The short ones expire while their requests are in transit. */
const TTL_SECONDS = [1, 2, 4, 3_600, 3_600];
/** Number of invitations that clients remember. */
const INVITATIONS_KEPT = 4;

/** Commands that one sender gives to one host at the same moment. */
export interface Requests {
  readonly sender: Sender;
  readonly commands: readonly RoutedCommand[];
}

/** A sender, with its rights in the state that the requests are drawn from. */
interface Actor {
  readonly sender: Sender;
  readonly user?: string | undefined;
  readonly key?: Key;
  readonly grant: Grant | undefined;
}

function requestsFrom(sender: Sender, ...commands: RoutedCommand[]): Requests {
  return { sender, commands };
}

function setSource(name: string, how: 'approve' | 'withdraw', source: string): RoutedCommand {
  return { type: 'projectSet', name, quotas: {}, [how]: { sources: [source], networks: [] } };
}

/** Draws requests. */
export class AccessRequests {
  readonly #random: Random;
  #invitations: readonly string[] = [];
  #sequence = 1;

  constructor(random: Random) {
    this.#random = random;
  }

  /** Requests to send at the same moment, each through any host. */
  next(state: ClusterState): readonly Requests[] {
    const missing = PROJECTS.find((name) => state.table('project').get(name) === undefined);
    if (missing !== undefined && this.#oneIn(2)) {
      return [requestsFrom(this.#drawAdmin(state), { type: 'projectCreate', name: missing, quotas: {} })];
    }
    const roll = this.#random.below(20);
    const actors = this.#actors(state);
    if (roll < 6 || actors.length === 0) return [requestsFrom(this.#drawAdmin(state), this.#grantingCommand(state))];
    if (roll < 8) return this.#logins();
    const actor = this.#pick(actors);
    const project = (this.#oneIn(5) ? undefined : actor.grant?.project) ?? this.#pick(PROJECTS);
    const approved = state.table('project').get(project)?.approved?.sources ?? [];
    const source = this.#pick(approved.length === 0 || this.#oneIn(4) ? SOURCES : approved);
    const usingRequests = requestsFrom(actor.sender, this.#privilegedCommand(state, actor, project, source));
    if (roll < 15) return [usingRequests];
    const revoker = this.#oneIn(4) ? this.#pick(actors).sender : this.#drawAdmin(state);
    return [requestsFrom(revoker, ...this.#revokingCommands(actor, project, source)), usingRequests];
  }

  /** Lists every user, and every key except invitations, each with one of its grants. */
  #actors(state: ClusterState): Actor[] {
    const grantOf = (user = ''): Grant | undefined => {
      const grants = state.table('user').get(user)?.grants ?? [];
      return grants.length === 0 ? undefined : this.#pick(grants);
    };
    const keys = [...state.table('key').all()].filter(({ type }) => type !== 'invitation');
    return [
      ...[...state.table('user').all()].map(({ name: user }) => ({ sender: { user }, user, grant: grantOf(user) })),
      ...keys.map((key) => ({ sender: { key: key.id }, key, user: key.user, grant: key.grant ?? grantOf(key.user) })),
    ];
  }

  /** Draws a sender with admin rights: an admin, or the host's socket. */
  #drawAdmin(state: ClusterState): Sender {
    const admins = this.#actors(state).filter(({ grant }) => grant?.role === 'admin');
    return admins.length === 0 || this.#oneIn(3) ? 'socket' : this.#pick(admins).sender;
  }

  /**
   * Draws a command that gives a right: it enables or invites a user, creates a key, grants a role, or approves a
   * source.
   */
  #grantingCommand(state: ClusterState): RoutedCommand {
    const name = this.#pick(USERS);
    const user = state.table('user').get(name);
    if (user?.disabled === true) return { type: 'userSet', name, disabled: false };
    const roll = this.#random.below(6);
    if (user === undefined || roll < 2) return this.#inviteCommand(name, user === undefined);
    if (roll < 3) return this.#createKeyCommand(this.#drawGrant());
    // Users get few grants, so that each grant matters.
    if (roll < 5 && user.grants.length < 2) return { type: 'userGrant', name, grant: this.#drawGrant() };
    return setSource(this.#pick(PROJECTS), 'approve', this.#pick(SOURCES));
  }

  /** Draws two logins with one invitation: either from two clients, or from one client that repeats its login. */
  #logins(): Requests[] {
    if (this.#invitations.length === 0) return [];
    const invitation = this.#pick(this.#invitations);
    const first = this.#newSecretHash();
    return [first, this.#oneIn(4) ? first : this.#newSecretHash()].map((secretHash) =>
      requestsFrom({ key: invitation }, { type: 'keyLogin', invitation, secretHash }),
    );
  }

  /** Draws a command that needs a right. */
  #privilegedCommand(
    state: ClusterState,
    { grant = this.#drawGrant() }: Actor,
    project: string,
    ref: string,
  ): RoutedCommand {
    const roll = this.#random.below(10);
    if (roll < 2) return this.#createKeyCommand(this.#oneIn(2) ? grant : this.#drawGrant(project));
    if (roll < 5 && grant.role === 'admin') return this.#inviteCommand(this.#pick(USERS), false);
    if (roll < (grant.role === 'owner' ? 7 : 3)) {
      const name = this.#pick(USERS);
      const held = state.table('user').get(name)?.grants ?? [];
      if (held.length > 0 && this.#oneIn(2)) return { type: 'userRevoke', name, grant: this.#pick(held) };
      return { type: 'userGrant', name, grant: this.#drawGrant(project) };
    }
    // With one VM each, projects are often empty, and can be deleted.
    const name = `${project}.vm`;
    const vm = state.vm(name);
    if (vm === undefined) {
      const spec = vmSpecSchema.parse({ source: { kind: 'flake', ref, attribute: 'vm' }, vcpu: 1, memoryMib: 64 });
      return { type: 'vmCreate', name, uid: `a${this.#sequence++}`, spec, power: 'stopped' };
    }
    if (!this.#oneIn(4)) return { type: 'vmDelete', name };
    return { type: 'vmSetPower', name, power: vm.power === 'running' ? 'stopped' : 'running' };
  }

  /**
   * Draws commands that take a right away from the actor. Some deleted objects are recreated immediately, with the same
   * name and fewer rights.
   */
  #revokingCommands({ user, key, grant }: Actor, project: string, source: string): RoutedCommand[] {
    const choices: RoutedCommand[][] = [
      [setSource(project, 'withdraw', source)],
      [
        { type: 'projectDelete', name: project },
        { type: 'projectCreate', name: project, quotas: {} },
      ],
    ];
    if (key !== undefined) {
      const revoke = { type: 'keyRevoke', id: key.id } as const;
      choices.push([revoke], [revoke, this.#createKeyCommand({ role: 'viewer' }, key.secretHash)]);
    }
    if (user !== undefined) {
      choices.push([{ type: 'userSet', name: user, disabled: true }]);
      const remove = { type: 'userDelete', name: user } as const;
      choices.push(this.#oneIn(2) ? [remove] : [remove, { type: 'userCreate', name: user }]);
      if (grant !== undefined) choices.push([{ type: 'userRevoke', name: user, grant }]);
    }
    return this.#pick(choices);
  }

  #inviteCommand(name: string, hasGrant: boolean): RoutedCommand {
    const secretHash = this.#newSecretHash();
    this.#invitations = [...this.#invitations, keyIdOf(secretHash)].slice(-INVITATIONS_KEPT);
    const granted = hasGrant ? { grant: this.#drawGrant() } : {};
    return { type: 'userInvite', name, secretHash, ttlSeconds: this.#pick(TTL_SECONDS), ...granted };
  }

  /** Draws a command that creates an API key for a program. */
  #createKeyCommand(grant: Grant, secretHash = this.#newSecretHash()): RoutedCommand {
    const name = `job-${this.#random.below(8)}`;
    return { type: 'keyCreate', name, grant, secretHash, ttlSeconds: this.#pick(TTL_SECONDS) };
  }

  /** Draws a grant. An admin's is for the whole cluster, an owner's for the project, and any other for either. */
  #drawGrant(project = this.#pick(PROJECTS)): Grant {
    const role = this.#pick([...ROLE_NAMES, 'member', 'owner', 'admin'] as const);
    return role === 'admin' || (role !== 'owner' && this.#oneIn(2)) ? { role } : { role, project };
  }

  /** Returns a unique string in the form of a secret's hash. */
  #newSecretHash(): string {
    return (this.#sequence++).toString(16).padStart(16, '0').repeat(4);
  }

  #oneIn(cases: number): boolean {
    return this.#random.below(cases) === 0;
  }

  #pick<T>(from: readonly T[]): T {
    const one = from[this.#random.below(from.length)];
    assert(one !== undefined, 'there must be something to choose');
    return one;
  }
}
