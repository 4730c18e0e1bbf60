/**
 * A small reference model of users, API keys and approved flake sources. It is updated only from the commands that
 * succeeded. It never reads the cluster state or what a host has attached to a request, and shares no code with the
 * product.
 */
import type { Command } from '@n3x/core/machine/command';
import type { Grant, RoleName } from '@n3x/core/model/user/role';

/**
 * The true sender of a request: the bearer of an API key, the user to whom an extra socket belongs, or root on a server
 * (`'socket'`).
 */
export type Sender = { readonly key: string } | { readonly user: string } | 'socket';

/** What a role lets its holder do. */
export type Power = 'look' | 'operate' | 'deploy' | 'delete' | 'grant' | 'run any flake' | 'govern';

const MEMBER: readonly Power[] = ['look', 'operate', 'deploy', 'delete'];

/** The powers of each role. */
export const POWERS: Readonly<Record<RoleName, readonly Power[]>> = {
  viewer: ['look'],
  operator: ['look', 'operate'],
  deploy: ['look', 'deploy'],
  member: MEMBER,
  owner: [...MEMBER, 'grant'],
  privileged: [...MEMBER, 'run any flake'],
  admin: [...MEMBER, 'grant', 'run any flake', 'govern'],
};

interface ModelUser {
  disabled: boolean;
  grants: readonly Grant[];
}

/** An API key. A `machine` key belongs to a program. */
interface Credential {
  readonly type: 'invitation' | 'login' | 'machine';
  readonly user: string | undefined;
  /** The wall time in ms at which the key expires. */
  readonly untilMs: number;
  /** The role that a machine key is limited to. */
  readonly grant?: Grant;
  /** The user and the machine key that created an invitation. The invitation ends when either loses a right. */
  readonly creators?: readonly (string | Credential | undefined)[];
  /** The log index at which the key was revoked. */
  revokedAt?: number;
  /** The hash of the login key for which this invitation was redeemed. */
  redeemedFor?: string;
}

function idOf({ secretHash }: { readonly secretHash: string }): string {
  return secretHash.slice(0, 16);
}

/** Holds everyone's rights as of the last applied entry. */
export class AccessModel {
  readonly #users = new Map<string, ModelUser>();
  readonly #keys = new Map<string, Credential>();
  /** `USER KEY` for every key that a user has ever had. The same secret may later be reused for another user's key. */
  readonly #owned = new Set<string>();
  /** The approved flake sources, by project. */
  readonly #sources = new Map<string, readonly string[]>();

  /** Number of enabled admins. */
  get admins(): number {
    return [...this.#users.values()].filter((one) => !one.disabled && one.grants.some(({ role }) => role === 'admin'))
      .length;
  }

  keyOf(sender: Sender): Readonly<Credential> | undefined {
    return sender !== 'socket' && 'key' in sender ? this.#keys.get(sender.key) : undefined;
  }

  userOf(sender: Sender): string | undefined {
    return sender !== 'socket' && 'user' in sender ? sender.user : this.keyOf(sender)?.user;
  }

  grantsOf(user: string): readonly Grant[] {
    return this.#users.get(user)?.grants ?? [];
  }

  approves(project: string, source: string): boolean {
    return this.#sources.get(project)?.includes(source) === true;
  }

  /** Whether the sender may revoke this key without being an admin. */
  owns(sender: Exclude<Sender, 'socket'>, id: string): boolean {
    if ('key' in sender && sender.key === id) return true;
    return this.keyOf(sender)?.type !== 'machine' && this.#owned.has(`${this.userOf(sender)} ${id}`);
  }

  /** Returns why the sender is not authenticated at the wall time `atMs`, or undefined if the cluster accepts it. */
  whyNotAuthenticated(sender: Exclude<Sender, 'socket'>, atMs: number): string | undefined {
    const key = this.keyOf(sender);
    if ('key' in sender && key === undefined) return 'the key does not exist';
    if (key?.revokedAt !== undefined) return `the key was revoked at index ${key.revokedAt}`;
    if (key !== undefined && key.untilMs <= atMs) return `the key expired ${atMs - key.untilMs} ms before`;
    const user = this.userOf(sender);
    return user === undefined || this.#users.get(user)?.disabled === false
      ? undefined
      : `user ${user} is disabled or deleted`;
  }

  /**
   * Whether both the sender's key and its user have `power` in `project`. Without a project, they need it in the whole
   * cluster.
   */
  has(sender: Exclude<Sender, 'socket'>, power: Power, project?: string): boolean {
    // A grant without a project holds in every project.
    const gives = (grant: Grant): boolean =>
      (grant.project ?? project) === project && POWERS[grant.role].includes(power);
    const key = this.keyOf(sender);
    const user = this.userOf(sender);
    if (key?.type === 'invitation' || (key?.grant !== undefined && !gives(key.grant))) return false;
    return user === undefined || this.grantsOf(user).some(gives);
  }

  /** Updates the model with a command that has changed the state. `atMs` is the wall time of its proposal. */
  apply(index: number, atMs: number, sender: Sender, command: Command): void {
    const revokeKeys = (matches: (key: Credential, id: string) => boolean): void => {
      for (const [id, key] of this.#keys) if (matches(key, id)) key.revokedAt ??= index;
    };
    const revokeInvitationsBy = (creator: string | Credential): void =>
      revokeKeys(({ creators }) => creators?.includes(creator) === true);
    switch (command.type) {
      case 'userCreate':
        this.#ensureUser(command.name);
        return;
      case 'userInvite': {
        this.#addGrant(command.name, command.grant);
        const key = this.keyOf(sender);
        const creators = [this.userOf(sender), key?.type === 'machine' ? key : undefined];
        const untilMs = atMs + command.ttlSeconds * 1_000;
        this.#addKey(idOf(command), { type: 'invitation', user: command.name, untilMs, creators });
        return;
      }
      case 'userGrant':
        this.#addGrant(command.name, command.grant);
        return;
      case 'userRevoke': {
        const { role, project } = command.grant;
        const person = this.#ensureUser(command.name);
        person.grants = person.grants.filter((one) => one.role !== role || one.project !== project);
        revokeInvitationsBy(command.name);
        return;
      }
      case 'userSet':
        this.#ensureUser(command.name).disabled = command.disabled;
        revokeInvitationsBy(command.name);
        return;
      case 'userDelete':
        this.#users.delete(command.name);
        revokeKeys(({ user }) => user === command.name);
        revokeInvitationsBy(command.name);
        return;
      case 'keyCreate': {
        const untilMs = atMs + command.ttlSeconds * 1_000;
        this.#addKey(idOf(command), { type: 'machine', user: this.userOf(sender), grant: command.grant, untilMs });
        return;
      }
      case 'keyLogin': {
        const invitation = this.#keys.get(command.invitation);
        if (invitation === undefined) return;
        invitation.redeemedFor = command.secretHash;
        // A login outlasts any simulation run.
        this.#addKey(idOf(command), { type: 'login', user: invitation.user, untilMs: Number.POSITIVE_INFINITY });
        return;
      }
      case 'keyRevoke':
        revokeKeys((_, id) => id === command.id);
        revokeInvitationsBy(this.#keys.get(command.id) ?? command.id);
        return;
      case 'projectSet': {
        const all = new Set([...(this.#sources.get(command.name) ?? []), ...(command.approve?.sources ?? [])]);
        for (const source of command.withdraw?.sources ?? []) all.delete(source);
        this.#sources.set(command.name, [...all]);
        return;
      }
      case 'projectDelete':
        this.#sources.delete(command.name);
        for (const one of this.#users.values())
          one.grants = one.grants.filter(({ project }) => project !== command.name);
        revokeKeys(({ grant }) => grant?.project === command.name);
        return;
      default:
    }
  }

  #ensureUser(name: string): ModelUser {
    const person = this.#users.get(name) ?? { disabled: false, grants: [] };
    this.#users.set(name, person);
    return person;
  }

  #addGrant(name: string, grant: Grant | undefined): void {
    const person = this.#ensureUser(name);
    if (grant !== undefined) person.grants = [...person.grants, grant];
  }

  #addKey(id: string, key: Credential): void {
    this.#keys.set(id, key);
    if (key.user !== undefined) this.#owned.add(`${key.user} ${id}`);
  }
}
