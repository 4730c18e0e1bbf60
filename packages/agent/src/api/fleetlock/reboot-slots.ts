/**
 * Gives reboot slots to FleetLock clients: machines that reboot without n3x. A slot is an ordinary claim on the lock of
 * the machine's group.
 */

import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { firstFew } from '@n3x/core/base/first-few';
import type { Command } from '@n3x/core/machine/command';
import type { Host } from '@n3x/core/model/host/host';
import type { Lock } from '@n3x/core/model/lock/lock';
import type { FleetlockConfig } from '../../config/config.ts';
import { newRequestId } from '../../http/request-options.ts';
import type { ApiBackend } from '../calls/backend.ts';
import { type FleetClient, holderOf, Problem } from './protocol.ts';

/** The principal that events about these locks name. */
const PRINCIPAL = 'fleetlock';
/** Time limit in ms for the cluster's decision. */
const TIMEOUT_MS = 15_000;
/** Maximum number of holders named in an answer. */
const NAMED_MAX = 8;

type LockAcquire = Extract<Command, { type: 'lockAcquire' }>;

/** The parts of the daemon that this needs. */
export type SlotBackend = Pick<ApiBackend, 'state' | 'command' | 'readBarrier'>;

/** The holders of a lock, and since when they have it. */
function heldBy({ name, holders }: Lock): string {
  const named = holders.map((one) => `${one.holder} since ${new Date(one.acquiredAtMs).toISOString()}`);
  return `lock ${name} is held by ${firstFew(named, NAMED_MAX)}`;
}

/** Gives machines slots, and takes them back. */
export class RebootSlots {
  readonly #backend: SlotBackend;
  readonly #config: Pick<FleetlockConfig, 'groups' | 'lifetimeSeconds'>;

  constructor(backend: SlotBackend, config: Pick<FleetlockConfig, 'groups' | 'lifetimeSeconds'>) {
    this.#backend = backend;
    this.#config = config;
  }

  /** Gives the machine a slot, or renews its claim. Rejects with `Problem` or `N3xError` if it gets no slot. */
  async take(client: FleetClient, signal: AbortSignal): Promise<void> {
    const slots = this.#slotsOf(client);
    const host = this.#hostOf(client);
    const claim: LockAcquire = {
      type: 'lockAcquire',
      name: client.group,
      holder: holderOf(client),
      reason: 'reboot',
      wait: false,
      ttlMs: this.#config.lifetimeSeconds * 1000,
      ...(host === undefined ? {} : { hostId: host.id }),
    };
    try {
      await this.#command({ ...claim, slots }, signal).catch((error: unknown) => {
        // A lock in use keeps the number of slots that it was first claimed with. So after a conflict, claim it again
        // without naming a number.
        if (!(error instanceof N3xError) || error.code !== ERROR_CODES.conflict) throw error;
        return this.#command(claim, signal);
      });
    } catch (error) {
      const lock = this.#backend.state()?.table('lock').get(client.group);
      if (!(error instanceof N3xError) || error.code !== ERROR_CODES.locked || lock === undefined) throw error;
      throw new Problem(423, 'lock_held', heldBy(lock), error);
    }
  }

  /** Takes the machine's slot back, if it has one. */
  async giveBack(client: FleetClient, signal: AbortSignal): Promise<void> {
    // This call only refuses an unknown group.
    this.#slotsOf(client);
    await this.#backend.readBarrier({ timeoutMs: TIMEOUT_MS, signal });
    const holder = holderOf(client);
    const lock = this.#backend.state()?.table('lock').get(client.group);
    const hold = lock?.holders.find((one) => one.holder === holder);
    if (hold === undefined) return;
    const release = { type: 'lockRelease', name: client.group, holder, token: hold.token } as const;
    await this.#command(release, signal).catch((error: unknown) => {
      // A claim that has ended meanwhile is no error.
      if (!(error instanceof N3xError) || error.code !== ERROR_CODES.lockLost) throw error;
    });
  }

  #slotsOf({ group }: FleetClient): number {
    const slots = Object.hasOwn(this.#config.groups, group) ? this.#config.groups[group] : undefined;
    if (slots !== undefined) return slots;
    throw new Problem(400, 'unknown_group', 'this n3xd does not have the group: add it to fleetlock.groups');
  }

  /**
   * The cluster's host whose name or id the client uses as its id, if any. The lock then takes that host's vote into
   * account.
   */
  #hostOf({ id }: FleetClient): Host | undefined {
    return [...(this.#backend.state()?.hosts() ?? [])].find((host) => host.name === id || String(host.id) === id);
  }

  async #command(command: Command, signal: AbortSignal): Promise<void> {
    const options = { requestId: newRequestId(), principal: PRINCIPAL, timeoutMs: TIMEOUT_MS, signal };
    await this.#backend.command(command, options);
  }
}
