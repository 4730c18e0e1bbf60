/**
 * Checks that no two guests that execute have one MAC, one static address or one writable place. It looks at the
 * processes on the simulated machines, managed or not, and at what their runners declare. From the log it takes only
 * the requests of users. It never reads the claims of a VM.
 */
import type { ObjectChange } from '@n3x/core/model/object';
import { isBelow } from '@n3x/core/model/volume/data-place';
import { BLOCKS, type Block, blockIn, FIRST_MISTAKEN_BLOCK } from '../world/guest-blocks.ts';
import { SHARED_STORAGE } from '../world/guest-places.ts';
import type { MicroVm } from '../world/micro-vm.ts';
import { type ObservedHost, Violation, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { AppliedProposal } from './reference-machine.ts';

export const NO_COLLISION = rule('S10 no-collision', {
  summary: 'no two running guests have one MAC, one static address or one writable place, unless a user has shared it',
  broken: 'Two guests collide. Look at when each VM got its claims, and at when the first one gave them up.',
  shows: ['clients', 'applies'],
});

export const ORIGINAL_WINS = rule('S10 original-wins', {
  summary: 'n3x never stops an original because of its copy',
  broken: 'A copy has kept its original from running. Look at which of the two held the claims.',
  shows: ['clients', 'applies'],
});

/** A guest that executes. */
export interface Executing {
  readonly host: string;
  readonly vm: Pick<MicroVm, 'name' | 'uid' | 'bootedRunner'>;
}

export class CollisionChecker implements WorldObserver {
  readonly counts = { twinStarts: 0, copiesStopped: 0, copiesYielded: 0, sharedStarts: 0 };
  readonly #executing: () => readonly Executing[];
  readonly #isEnforced: boolean;
  /** Uids of the VMs whose users have declared their folders and addresses shared. */
  readonly #sharing = new Set<string>();
  /** The uids of the existing VMs of each block, oldest first. */
  readonly #vmsOf = new Map<Block, string[]>();
  /** The blocks of which a guest was handed back, and may run on. */
  readonly #released = new Set<Block>();

  /** Without `isEnforced`, clocks may be so wrong that a guest executes after its lease. */
  constructor(executing: () => readonly Executing[], isEnforced: boolean) {
    this.#executing = executing;
    this.#isEnforced = isEnforced;
  }

  applied(changes: readonly ObjectChange[], applied: AppliedProposal | undefined): void {
    const command = applied?.proposal.command;
    for (const { before, object } of changes) {
      const vm = object ?? before;
      const block = vm?.kind === 'vm' ? blockIn(JSON.stringify(vm.spec.source)) : undefined;
      if (vm?.kind !== 'vm' || block === undefined) continue;
      if (command?.type === 'vmSetPower' && command.name === vm.name && command.shares) this.#sharing.add(vm.uid);
      if (vm.releasing === true) this.#released.add(block);
      const uids = this.#vmsOf.get(block) ?? [];
      if (before === null) this.#vmsOf.set(block, [...uids, vm.uid]);
      const isStopped = before?.kind === 'vm' && before.collision === undefined && vm.collision !== undefined;
      if (isStopped) this.#stopped(block, vm.uid, before.status.pid !== undefined);
    }
  }

  /** n3x has stopped a VM. The first VM of a block is the original of all later ones. */
  #stopped(block: Block, uid: string, wasRunning: boolean): void {
    this.counts[wasRunning ? 'copiesYielded' : 'copiesStopped']++;
    const hasOnlyCopies = BLOCKS.indexOf(block) < FIRST_MISTAKEN_BLOCK && !this.#released.has(block);
    if (hasOnlyCopies && this.#vmsOf.get(block)?.[0] === uid)
      throw new Violation(ORIGINAL_WINS, `VM ${uid} was stopped, although only its copies have what it needs`);
  }

  frozen(host: ObservedHost, uid: string, isFrozen: boolean): void {
    this.vm(host, uid, !isFrozen);
  }

  vm({ name: host }: ObservedHost, uid: string, runs: boolean): void {
    const all = runs ? this.#executing() : [];
    const guest = all.find((one) => one.host === host && one.vm.uid === uid);
    const block = guest && blockIn(guest.vm.bootedRunner);
    if (guest === undefined || block === undefined) return;
    if ((this.#vmsOf.get(block)?.indexOf(uid) ?? 0) > 0) this.counts.twinStarts++;
    for (const other of all.filter(({ vm }) => vm.uid !== uid)) {
      const what = this.#common(guest, block, other);
      if (what !== undefined && this.#isEnforced)
        throw new Violation(
          NO_COLLISION,
          `${guest.vm.name} on ${host} and ${other.vm.name} on ${other.host} have ${what}`,
        );
    }
  }

  /** What two guests have in common and must not. */
  #common(guest: Executing, block: Block, other: Executing): string | undefined {
    const theirs = blockIn(other.vm.bootedRunner);
    if (theirs === undefined) return undefined;
    if (block.mac !== undefined && block.mac === theirs.mac) return `the MAC ${block.mac}`;
    const places = (block.places ?? []).filter(
      ({ path }) =>
        theirs.places?.some((one) => one.path === path) && (guest.host === other.host || isBelow(path, SHARED_STORAGE)),
    );
    const image = places.find(({ type }) => type === 'image');
    if (image !== undefined) return `the image ${image.path}`;
    const hasSameAddress = block.address !== undefined && block.address === theirs.address;
    // Two blocks that name one folder have declared it shared.
    const folder = block === theirs ? places[0] : undefined;
    if (!hasSameAddress && folder === undefined) return undefined;
    if (!this.#sharing.has(guest.vm.uid) && !this.#sharing.has(other.vm.uid))
      return folder === undefined ? `the address ${block.address}` : `the share ${folder.path}`;
    this.counts.sharedStarts++;
    return undefined;
  }
}
