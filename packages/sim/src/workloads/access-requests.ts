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

function by(sender: Sender, ...commands: RoutedCommand[]): Requests {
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
      return [by(this.#admin(state), { type: 'projectCreate', name: missing, quotas: {} })];
    }
    const kind = this.#random.below(20);
    const actors = this.#actors(state);
    if (kind < 6 || actors.length === 0) return [by(this.#admin(state), this.#grantingCommand(state))];
    if (kind < 8) return this.#logins();
    const actor = this.#any(actors);
    const project = (this.#oneIn(5) ? undefined : actor.grant?.project) ?? this.#any(PROJECTS);
    const approved = state.table('project').get(project)?.approved?.sources ?? [];
    const source = this.#any(approved.length === 0 || this.#oneIn(4) ? SOURCES : approved);
    const use = by(actor.sender, this.#privilegedCommand(state, actor, project, source));
    if (kind < 15) return [use];
    const revoker = this.#oneIn(4) ? this.#any(actors).sender : this.#admin(state);
    return [by(revoker, ...this.#revokingCommands(actor, project, source)), use];
  }

  #actors(state: ClusterState): Actor[] {
    const grantOf = (user = ''): Grant | undefined => {
      const grants = state.table('user').get(user)?.grants ?? [];
      return grants.length === 0 ? undefined : this.#any(grants);
    };
    const keys = [...state.table('key').all()].filter(({ type }) => type !== 'invitation');
    return [
      ...[...state.table('user').all()].map(({ name: user }) => ({ sender: { user }, user, grant: grantOf(user) })),
      ...keys.map((key) => ({ sender: { key: key.id }, key, user: key.user, grant: key.grant ?? grantOf(key.user) })),
    ];
  }

  #admin(state: ClusterState): Sender {
    const admins = this.#actors(state).filter(({ grant }) => grant?.role === 'admin');
    return admins.length === 0 || this.#oneIn(3) ? 'socket' : this.#any(admins).sender;
  }

  /**
   * Draws a command that gives a right: it enables or invites a user, creates a key, grants a role, or approves a
   * source.
   */
  #grantingCommand(state: ClusterState): RoutedCommand {
    const name = this.#any(USERS);
    const user = state.table('user').get(name);
    if (user?.disabled === true) return { type: 'userSet', name, disabled: false };
    const kind = this.#random.below(6);
    if (user === undefined || kind < 2) return this.#invitation(name, user === undefined);
    if (kind < 3) return this.#machineKey(this.#grant());
    // Users get few grants, so that each grant matters.
    if (kind < 5 && user.grants.length < 2) return { type: 'userGrant', name, grant: this.#grant() };
    return setSource(this.#any(PROJECTS), 'approve', this.#any(SOURCES));
  }

  /** Draws two logins with one invitation: either from two clients, or from one client that repeats its login. */
  #logins(): Requests[] {
    if (this.#invitations.length === 0) return [];
    const invitation = this.#any(this.#invitations);
    const first = this.#secret();
    return [first, this.#oneIn(4) ? first : this.#secret()].map((secretHash) =>
      by({ key: invitation }, { type: 'keyLogin', invitation, secretHash }),
    );
  }

  /** Draws a command that needs a right. */
  #privilegedCommand(
    state: ClusterState,
    { grant = this.#grant() }: Actor,
    project: string,
    ref: string,
  ): RoutedCommand {
    const kind = this.#random.below(10);
    if (kind < 2) return this.#machineKey(this.#oneIn(2) ? grant : this.#grant(project));
    if (kind < 5 && grant.role === 'admin') return this.#invitation(this.#any(USERS), false);
    if (kind < (grant.role === 'owner' ? 7 : 3)) {
      const name = this.#any(USERS);
      const held = state.table('user').get(name)?.grants ?? [];
      if (held.length > 0 && this.#oneIn(2)) return { type: 'userRevoke', name, grant: this.#any(held) };
      return { type: 'userGrant', name, grant: this.#grant(project) };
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
      choices.push([revoke], [revoke, this.#machineKey({ role: 'viewer' }, key.secretHash)]);
    }
    if (user !== undefined) {
      choices.push([{ type: 'userSet', name: user, disabled: true }]);
      const remove = { type: 'userDelete', name: user } as const;
      choices.push(this.#oneIn(2) ? [remove] : [remove, { type: 'userCreate', name: user }]);
      if (grant !== undefined) choices.push([{ type: 'userRevoke', name: user, grant }]);
    }
    return this.#any(choices);
  }

  #invitation(name: string, hasGrant: boolean): RoutedCommand {
    const secretHash = this.#secret();
    this.#invitations = [...this.#invitations, keyIdOf(secretHash)].slice(-INVITATIONS_KEPT);
    const granted = hasGrant ? { grant: this.#grant() } : {};
    return { type: 'userInvite', name, secretHash, ttlSeconds: this.#any(TTL_SECONDS), ...granted };
  }

  #machineKey(grant: Grant, secretHash = this.#secret()): RoutedCommand {
    const name = `job-${this.#random.below(8)}`;
    return { type: 'keyCreate', name, grant, secretHash, ttlSeconds: this.#any(TTL_SECONDS) };
  }

  #grant(project = this.#any(PROJECTS)): Grant {
    const role = this.#any([...ROLE_NAMES, 'member', 'owner', 'admin'] as const);
    return role === 'admin' || (role !== 'owner' && this.#oneIn(2)) ? { role } : { role, project };
  }

  #secret(): string {
    return (this.#sequence++).toString(16).padStart(16, '0').repeat(4);
  }

  #oneIn(cases: number): boolean {
    return this.#random.below(cases) === 0;
  }

  #any<T>(from: readonly T[]): T {
    const one = from[this.#random.below(from.length)];
    assert(one !== undefined, 'there must be something to choose');
    return one;
  }
}
