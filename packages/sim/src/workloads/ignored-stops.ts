/** Simulates guests that ignore their power button, and users who ask for everything that needs a stop. */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type VmSpec, vmSpecSchema } from '@n3x/core/model/vm/vm';
import { IgnoredStopChecker } from '../checkers/ignored-stops.ts';
import type { Trace } from '../trace/trace.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';
import type { WorkloadFeature } from './parts.ts';

const WITH_DATA = { kind: 'inline', volumes: [{ name: 'data', sizeMib: 8 }] } as const;
/** Each has its own size of memory, by which a missing one is found. */
const SPECS: readonly VmSpec[] = [
  { source: WITH_DATA },
  { source: WITH_DATA },
  { source: WITH_DATA },
  { source: WITH_DATA, stopTimeoutSeconds: 10 },
  { source: { kind: 'inline' } },
].map((spec, at) => vmSpecSchema.parse({ memoryMib: 64 + at, readyTimeoutSeconds: 10, ...spec }));
/** The last names are free for renames. */
const NAMES = Array.from({ length: SPECS.length + 2 }, (_, number) => `deaf-${number}`);

function drawRequest(state: ClusterState, pick: PickRandom, random: Random): Command | undefined {
  const vms = NAMES.flatMap((name) => state.vm(name) ?? []);
  const free = NAMES.find((name) => state.vm(name) === undefined) ?? '';
  const vm = pick(vms);
  const newSpec = SPECS.find(({ memoryMib }) => vms.every(({ spec }) => spec.memoryMib !== memoryMib));
  if (newSpec !== undefined)
    return { type: 'vmCreate', name: free, uid: `i${random.below(2 ** 30)}`, spec: newSpec, power: 'running' };
  if (vm === undefined) return undefined;
  const { name, spec } = vm;
  if (vm.power === 'stopped' && random.below(2) === 0) return { type: 'vmSetPower', name, power: 'running' };
  const targetId = pick([...state.hosts()].filter(({ id }) => id !== vm.assignment?.hostId))?.id;
  const move = {
    type: 'vmMove',
    name,
    uid: vm.uid,
    epoch: vm.assignment?.epoch ?? 1,
    cause: 'migrate',
    targetId,
  } as const;
  return pick<Command>([
    { type: 'vmSetPower', name, power: 'stopped' },
    { type: 'vmSetPower', name, power: 'stopped', force: true },
    { type: 'vmRestart', name },
    { type: 'vmRestart', name, force: true },
    { type: 'vmUpdate', name, spec: { ...spec, vcpu: 3 - spec.vcpu }, rebuild: false },
    move,
    move,
    random.below(3) === 0 ? { type: 'vmDelete', name } : { type: 'vmRename', name, to: free },
  ]);
}

/** What a run needs to exercise and check stops that guests ignore. */
export function ignoredStopFeature(world: () => World, random: Random): WorkloadFeature {
  const checker = new IgnoredStopChecker(world);
  let users: SimulatedUsers<Command> | undefined;
  return {
    checker,
    observer: checker,
    around: (planted: Tampering) => planted,
    whyNotSettled: () => undefined,
    start(trace: Trace): void {
      for (const { driver } of world().hosts) for (const name of NAMES) driver.deaf.add(name);
      users = new SimulatedUsers(world(), random, trace, {
        name: 'deaf',
        pauseMs: 900,
        choose: (state, _through, pick) => [drawRequest(state, pick, random)].filter((one) => one !== undefined),
        text: (command) => `asks for ${command.type} of ${'name' in command ? command.name : ''}`,
      });
      users.start();
    },
    finish(): void {
      users?.finish();
      for (const { driver } of world().hosts) driver.obeyLate();
    },
  };
}
