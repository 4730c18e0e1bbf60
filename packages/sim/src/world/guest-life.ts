/** Simulates the result of building a VM, and the random failures of its guest afterwards. */

import type { Random } from '@n3x/core/base/random';
import { isPrebuilt } from '@n3x/core/model/vm/vm';
import type { DriverOutcome, DriverVm, LastExit } from '@n3x/core/ports/driver';
import { type DriverProfile, flawOf } from './driver-parts.ts';
import type { MicroVm } from './micro-vm.ts';

/** Label for a VM that needs this many vcpu more than requested. */
export const GROWS_LABEL = 'sim/grows';

/** The outcome of a build whose source is bad. */
export const BAD_SOURCE: DriverOutcome = {
  ok: false,
  reason: 'BuildFailed',
  message: 'the simulated source is bad',
  retriable: false,
};

/** Returns the fields of the microVM that a build changes, or undefined if its source is bad. */
export function builtFor(vm: DriverVm): Partial<MicroVm> | undefined {
  const { uid, epoch, generation, spec, rebuilds, restore } = vm;
  const bad = flawOf(spec);
  if (restore === undefined && bad === 'build') return undefined;
  const content = `${JSON.stringify(spec.source)}/${spec.vcpu}/${rebuilds}/${bad}`;
  const grows = Number(spec.labels[GROWS_LABEL] ?? 0);
  const evaluated = grows === 0 ? undefined : { vcpu: spec.vcpu + grows, memoryMib: spec.memoryMib };
  // A restored build keeps its runner. So does the target of a live migration (`isExact`), which must run what the
  // previous host has built.
  const existingBuild = restore ?? (vm.isExact === true ? (vm.made ?? vm.claimed) : undefined);
  const prebuilt = spec.source.kind === 'flake' && isPrebuilt(spec.source) ? spec.source.ref : undefined;
  const runner = existingBuild?.runner ?? prebuilt ?? `/nix/store/${uid}-${content}`;
  return {
    epoch,
    runner,
    builtGeneration: generation,
    evaluated,
    ...(vm.booted !== undefined && { oldRunner: vm.booted }),
  };
}

/** The independent random streams and the callbacks for planning a guest's failures. */
interface GuestFailureContext {
  /** Decides exits. */
  readonly random: Random;
  /** Decides unhealthy periods and exit codes. */
  readonly healthRandom: Random;
  /** Decides standstills and SIGKILLs. */
  readonly killRandom: Random;
  readonly profile: DriverProfile;
  /** Returns the current time on the host's clock. */
  hostNowMs(): number;
  later(delayMs: number, happen: () => void): void;
  exit(exit: LastExit): void;
}

/** QEMU's run states of a crashed guest. The last is invented: no version of QEMU has it. */
const CRASH_STATES = ['internal-error', 'watchdog', 'guest-panicked', 'melted'];
const PAUSE_STATES = ['io-error', 'paused'];

/** Sometimes schedules a standstill: the guest crashes or pauses while its process lives on. */
function planStandstill(vm: MicroVm, { profile, killRandom, hostNowMs, later }: GuestFailureContext): void {
  if (profile.standstillPermille === undefined || killRandom.below(1_000) >= profile.standstillPermille) return;
  const isCrash = killRandom.below(2) === 0;
  const states = isCrash ? CRASH_STATES : PAUSE_STATES;
  const runState = states[killRandom.below(states.length)] ?? '';
  later(500 + killRandom.below(7_500), () => {
    vm.standstill = { pid: vm.process?.pid ?? 0, runState, isCrash, sinceMs: hostNowMs() };
    if (isCrash) return;
    later(1_000 + killRandom.below(14_000), () => {
      vm.standstill = undefined;
    });
  });
}

/**
 * Decides at random whether a guest that has just started will later stop executing, be unhealthy for a while, or exit
 * by itself, and schedules that.
 */
export function scheduleGuestFailures(vm: MicroVm, context: GuestFailureContext): void {
  const { profile, random, healthRandom, killRandom, hostNowMs, later, exit } = context;
  planStandstill(vm, context);
  if (healthRandom.below(1_000) < profile.illPermille) {
    const unhealthyMs = 1_000 + healthRandom.below(19_000);
    later(2_500 + healthRandom.below(7_500), () => {
      vm.unhealthy = true;
      vm.unhealthySinceMs = hostNowMs();
      later(unhealthyMs, () => {
        vm.unhealthy = false;
      });
    });
  }
  if (random.below(1_000) >= profile.exitPermille) return;
  const code = healthRandom.below(2);
  // One in four of these processes is killed, as by the kernel when memory runs out.
  const ending = killRandom.below(4) === 0 ? { code: null, signal: 'SIGKILL' } : { code, signal: null };
  later(500 + random.below(19_500), () => exit({ ...ending, atMs: hostNowMs() }));
}
