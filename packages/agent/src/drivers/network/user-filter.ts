/**
 * Keeps the firewall table for guests with user networking. A guest's rules are in the kernel before its hypervisor
 * starts, and stay while n3xd is down. A guest that already runs without them gets them for its new connections.
 */
import { createHash } from 'node:crypto';
import { describeError } from '@n3x/core/base/errors';
import { hasUserNetworking } from '@n3x/core/model/vm/vm';
import type { DriverVm } from '@n3x/core/ports/driver';
import { type HostNetworks, NO_LIMITS, NO_NETWORKS } from '@n3x/core/ports/networks';
import { type Exec, exec } from '../../base/exec.ts';
import { DriverFailure } from '../../base/failure.ts';
import { exists } from '../../base/files.ts';
import { KeyedQueue } from '../../base/keyed-queue.ts';
import { ControlGroups, type GroupMatch, isEmpty, removeGroup } from './control-groups.ts';
import { call, run } from './programs.ts';
import { removalScript, savedPath, saveTables } from './saved-tables.ts';
import { findSurroundings, type LinkSettings } from './surroundings.ts';
import { type FilteredGuest, userTableOf } from './user-table.ts';

/** A group may vanish between our look and that of nft. */
const LOAD_ATTEMPTS = 3;
const WAY_OUT = 'n3xd needs root, nftables and cgroup v2, or network.filter_user_networking = false';

export interface UserFilterOptions {
  /** The directory of n3xd's socket. Several n3xd on one machine have different ones. */
  readonly directory: string;
  readonly links: LinkSettings;
  /** The user id of all hypervisors. Undefined if they run as n3xd's user. */
  readonly owner: number | undefined;
  readonly exec?: Exec;
}

/** A VM's process, which the VM driver has verified. */
interface GuestProcess {
  readonly name: string;
  readonly uid: string;
  readonly pid: number;
}

function shortHash(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 12);
}

/** The name of the table of the n3xd whose socket is in this directory. */
export function userTableName(directory: string): string {
  return `n3x_user_${shortHash(directory)}`;
}

export class UserFilter {
  readonly #options: UserFilterOptions;
  readonly #exec: Exec;
  readonly #groups: ControlGroups;
  readonly #queue = new KeyedQueue();
  /** The filtered guests by uid. Each stays until its group is empty, even if its VM has left the host's state. */
  readonly #guests = new Map<string, { name: string; group: string; pid?: number; match?: GroupMatch | undefined }>();
  readonly #starting = new Set<string>();
  /** Both are undefined after a start of n3xd. The table of the former n3xd stays until they are known. */
  #wanted: HostNetworks | undefined;
  #processes: readonly GuestProcess[] | undefined;
  readonly #hasNetworks = Promise.withResolvers<void>();
  /** Called when {@link keep} has something new to do. */
  onChange: () => void = () => undefined;

  constructor(options: UserFilterOptions) {
    this.#options = options;
    this.#exec = options.exec ?? exec;
    this.#groups = new ControlGroups(this.#exec);
  }

  /** Whether it has guests, so that {@link keep} must be repeated if somebody removes the table. */
  get isInUse(): boolean {
    return this.#guests.size > 0 || (this.#wanted?.limits?.userGuests.length ?? 0) > 0;
  }

  /** Takes the processes of all VMs on the host. */
  track(processes: readonly GuestProcess[]): void {
    const key = (all: readonly GuestProcess[] | undefined) => all?.map(({ pid }) => pid).join();
    const isChanged = key(processes) !== key(this.#processes);
    this.#processes = processes;
    if (isChanged && this.isInUse) this.onChange();
  }

  /**
   * Loads the rules for a VM, and then calls `start`. A VM without a `unit` must run in the group that `start` gets.
   * Rejects with a `DriverFailure`, and starts nothing, if the VM needs rules that cannot be loaded.
   */
  async start(
    vm: Pick<DriverVm, 'name' | 'uid' | 'spec'>,
    unit: string | undefined,
    start: (group?: string) => Promise<void>,
  ): Promise<void> {
    const { name, uid, spec } = vm;
    if (!hasUserNetworking(spec) || spec.hostAccess === true) return await start();
    await this.#hasNetworks.promise;
    this.#starting.add(uid);
    try {
      const group = await this.#queue
        .run('', () => this.#admit(name, uid, unit))
        .catch((error: unknown) => {
          const message = `its host cannot filter user networking (${describeError(error)}): ${WAY_OUT}`;
          throw new DriverFailure('StartFailed', message, true, error);
        });
      await start(group);
    } finally {
      this.#starting.delete(uid);
      this.onChange();
    }
  }

  async #admit(name: string, uid: string, unit: string | undefined): Promise<string> {
    const group = await (unit === undefined
      ? this.#groups.makeOwn(this.#groupId(uid))
      : this.#groups.makeForUnit(unit));
    this.#guests.set(uid, { name, group });
    await this.#load();
    return group;
  }

  /** Brings the table up to date. Returns why a running guest is not filtered, or undefined. */
  async keep(wanted: HostNetworks): Promise<string | undefined> {
    this.#wanted = wanted;
    this.#hasNetworks.resolve();
    if (this.#processes === undefined) return undefined;
    try {
      await this.#queue.run('', () => this.#load());
      return undefined;
    } catch (error) {
      if (this.#runningGuests().length === 0) return undefined;
      return `guests with user networking can act as this host: ${WAY_OUT} (${describeError(error)})`;
    }
  }

  #groupId(uid: string): string {
    return shortHash(`${this.#options.directory} ${uid}`);
  }

  #runningGuests(): GuestProcess[] {
    const wanted = new Set(this.#wanted?.limits?.userGuests.map(({ uid }) => uid));
    return this.#processes?.filter(({ uid }) => wanted.has(uid)) ?? [];
  }

  /** Adds the guests that run, and forgets those that have ended. Returns those that need rules. */
  async #findGuests(trustsProcesses: boolean): Promise<FilteredGuest[]> {
    const running = this.#runningGuests();
    for (const { name, uid, pid } of running) {
      if (this.#guests.get(uid)?.pid === pid || this.#starting.has(uid)) continue;
      const group = await this.#groups.isolate(pid, this.#groupId(uid));
      if (group !== undefined) this.#guests.set(uid, { name, group, pid });
    }
    const { exempt } = this.#wanted?.limits ?? NO_LIMITS;
    const found: FilteredGuest[] = [];
    const pids = new Set(running.map(({ pid }) => pid));
    for (const [uid, guest] of this.#guests) {
      const { name, group, pid = 0 } = guest;
      const isStarting = this.#starting.has(uid);
      // A group stays the same for as long as the guest's process is in it.
      let match = trustsProcesses && pids.has(pid) ? guest.match : undefined;
      match ??= !isStarting && (await isEmpty(group)) ? undefined : await this.#groups.match(group);
      guest.match = match;
      if (match === undefined) {
        await removeGroup(group);
        this.#guests.delete(uid);
      } else if (isStarting || !exempt.some((one) => one.uid === uid)) found.push({ name, uid, group: match });
    }
    return found;
  }

  async #load(): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#loadOnce(attempt === 1);
      } catch (error) {
        if (attempt === LOAD_ATTEMPTS) throw error;
      }
    }
  }

  async #loadOnce(trustsProcesses: boolean): Promise<void> {
    const { directory, links, owner } = this.#options;
    const table = userTableName(directory);
    const paths = { standIn: savedPath(directory, 'user.nft'), text: savedPath(directory, 'user.exact') };
    const wanted = this.#wanted ?? NO_NETWORKS;
    const guests = await this.#findGuests(trustsProcesses);
    if (guests.length === 0) {
      if (!(await exists(paths.text))) return;
      await run(this.#exec, ['nft', '-f', '-'], removalScript('inet', table));
      for (const path of [paths.standIn, paths.text]) await saveTables(path, undefined);
      return;
    }
    const surroundings = await findSurroundings(links);
    const { chain, text, standIn } = userTableOf({ table, wanted, surroundings, guests, owner });
    // Look for the chain's rule, because `nft flush table` leaves the chains.
    const found = await call(this.#exec, ['nft', '--terse', 'list', 'chain', 'inet', table, chain]);
    if (!found.stdout.includes('return')) await run(this.#exec, ['nft', '-f', '-'], text);
    await saveTables(paths.text, text);
    await saveTables(paths.standIn, standIn);
  }
}
