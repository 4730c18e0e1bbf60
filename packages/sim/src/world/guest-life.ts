/** What a simulated build makes of a VM, and what later befalls its guest. */

import type { Random } from '@n3x/core/base/random';
import type { DriverOutcome, DriverVm, LastExit } from '@n3x/core/ports/driver';
import { badnessOf, type DriverProfile } from './driver-parts.ts';
import type { MicroVm } from './micro-vm.ts';

/** Label for a VM that needs this many vcpu more than requested. */
const GROWS_LABEL = 'sim/grows';

/** The outcome of a build whose source is bad. */
export const BAD_SOURCE: DriverOutcome = {
  ok: false,
  reason: 'BuildFailed',
  message: 'the simulated source is bad',
  retriable: false,
};

/** What a build changes. Undefined when its source is bad. */
export function builtFor({ uid, epoch, generation, spec, rebuilds, restore }: DriverVm): Partial<MicroVm> | undefined {
  const bad = badnessOf(spec);
  if (restore === undefined && bad === 'build') return undefined;
  const content = `${JSON.stringify(spec.source)}/${spec.vcpu}/${rebuilds}/${bad}`;
  const grows = Number(spec.labels[GROWS_LABEL] ?? 0);
  const evaluated = grows === 0 ? undefined : { vcpu: spec.vcpu + grows, memoryMib: spec.memoryMib };
  return { epoch, runner: restore?.runner ?? `/nix/store/${uid}-${content}`, builtGeneration: generation, evaluated };
}

interface Fate extends Readonly<Record<'random' | 'care' | 'kills', Random>> {
  readonly profile: DriverProfile;
  bootMs(): number;
  later(delayMs: number, happen: () => void): void;
  exit(exit: LastExit): void;
}

/** Draws whether a guest that has just started will be ill for a while, and whether it will end on its own. */
export function planMishaps(vm: MicroVm, { profile, random, care, kills, bootMs, later, exit }: Fate): void {
  if (care.below(1_000) < profile.illPermille) {
    const illMs = 1_000 + care.below(19_000);
    later(2_500 + care.below(7_500), () => {
      vm.unhealthy = true;
      vm.illSinceMs = bootMs();
      later(illMs, () => {
        vm.unhealthy = false;
      });
    });
  }
  if (random.below(1_000) >= profile.exitPermille) return;
  const code = care.below(2);
  // As the kernel does when memory runs out.
  const how = kills.below(4) === 0 ? { code: null, signal: 'SIGKILL' } : { code, signal: null };
  later(500 + random.below(19_500), () => exit({ ...how, atMs: bootMs() }));
}
