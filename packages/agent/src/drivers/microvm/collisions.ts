/**
 * Keeps two running VMs of a host from using one name. A second VM with the same tap name would take the first one's tap
 * away, and a second one with the same vsock id would not start.
 */
import type { ObservedVm } from '@n3x/core/ports/driver';
import { DriverFailure } from '../../base/failure.ts';
import { Slots } from '../../base/slots.ts';
import { findForeignProcesses } from './foreign-process.ts';
import type { Layout } from './layout.ts';
import { readRunner } from './runner.ts';

/** What a runner needs for itself alone, in words. */
async function needsOf(runner: string): Promise<readonly string[]> {
  const { interfaces, macs, pciDevices, vsockCid } = await readRunner(runner);
  return [
    ...interfaces.map((id) => `the interface ${id}`),
    ...macs.map((mac) => `the MAC address ${mac}`),
    ...pciDevices.map((device) => `the device ${device}`),
    ...(vsockCid === undefined ? [] : [`the vsock id ${vsockCid}`]),
  ];
}

/** Only a booted runner uses its names. An installed one may be about to change. */
async function runnerInUse(layout: Layout, name: string): Promise<string | undefined> {
  const booted = await layout.readLink(name, 'booted');
  const claim = booted === undefined ? undefined : await layout.claim(name);
  // When another cluster's VM has ended, nobody removes its link.
  const isLeft = claim?.kind === 'foreign' && claim.left !== undefined;
  return isLeft && (await findForeignProcesses(layout.directory(name))).length === 0 ? undefined : booted;
}

/** The starts of one host. What they and the last observation tell about a managed VM is read again only if it collides. */
export class Collisions {
  readonly #observed: () => readonly ObservedVm[];
  readonly #turn = new Slots(1);
  /** The runner of each VM's last start, which the observation may not have yet. */
  #launched = new Map<string, string>();
  /** Ends when the link of a start that has passed its check is set, by VM. */
  readonly #linking = new Map<string, Promise<unknown>>();
  /** The number of starts so far, and the last listing with that number at its beginning. */
  #requests = 0;
  #listed: { readonly requests: number; readonly names: readonly string[] } = { requests: 0, names: [] };
  /** By runner. */
  #needs = new Map<string, readonly string[]>();

  constructor(observed: () => readonly ObservedVm[]) {
    this.#observed = observed;
  }

  /**
   * Sets a VM's link `booted`, or throws `Collision`. The checks take turns, so that two simultaneous starts see each other.
   * A turn leaves the disk to others where it can: behind the calls of many starts, it would let them out one by one.
   */
  async boot(layout: Layout, name: string, runner: string): Promise<void> {
    const mine = await needsOf(runner);
    const request = ++this.#requests;
    const { linking } = await this.#turn.run(async () => {
      await this.#refuse(layout, name, mine, await this.#namesSince(layout, request));
      this.#needs.set(runner, mine);
      this.#launched.set(name, runner);
      const linking = layout.setLink(name, 'booted', runner).finally(() => this.#linking.delete(name));
      this.#linking.set(name, Promise.allSettled([linking]));
      return { linking };
    });
    await linking;
  }

  /** The host's VMs, from a listing that began after this request. */
  async #namesSince(layout: Layout, request: number): Promise<readonly string[]> {
    const requests = this.#requests;
    if (this.#listed.requests < request) this.#listed = { requests, names: await layout.names() };
    return this.#listed.names;
  }

  async #refuse(layout: Layout, name: string, mine: readonly string[], listed: readonly string[]): Promise<void> {
    const observed = new Map(this.#observed().map((vm) => [vm.name, vm]));
    const names = new Set([...listed, ...observed.keys()]);
    const known = this.#needs;
    const stillKnown = new Map<string, readonly string[]>();
    for (const other of names) {
      const { managed, unmanagedRun, bootedRunner } = observed.get(other) ?? {};
      const isOwn = managed !== undefined && unmanagedRun === undefined;
      const runners = [this.#launched.get(other), isOwn ? bootedRunner : await layout.readLink(other, 'booted')];
      for (const runner of new Set(runners.filter((one) => one !== undefined))) {
        const theirs = known.get(runner) ?? (await needsOf(runner));
        stillKnown.set(runner, theirs);
        const shared = other === name ? [] : mine.filter((one) => theirs.includes(one));
        if (shared.length === 0) continue;
        await this.#linking.get(other);
        if ((await runnerInUse(layout, other)) !== runner) continue;
        const message = `${shared.join(' and ')} of ${name} is in use by the microVM ${other} on this host`;
        throw new DriverFailure('Collision', message, true);
      }
    }
    this.#needs = stillKnown;
    this.#launched = new Map(this.#launched.entries().filter(([one]) => names.has(one)));
  }
}
