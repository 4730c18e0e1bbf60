/**
 * Simulates more VMs than fit on the hosts: users stop some, start others, and change their sizes. They also change
 * whether stopped VMs keep a reservation of their vCPUs and memory.
 */

import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import { ReservationChecker } from '../checkers/reservations.ts';
import type { Trace } from '../trace/trace.ts';
import { GROWS_LABEL } from '../world/guest-life.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';
import type { WorkloadFeature } from './parts.ts';

/**
 * VM sizes for hosts with 32 GiB. The vCPUs differ too, because only a change of vCPUs gives a simulated guest a new
 * runner.
 */
const SIZES = [
  { vcpu: 1, memoryMib: 8_192 },
  { vcpu: 2, memoryMib: 14_336 },
  { vcpu: 3, memoryMib: 20_480 },
];
const VMS_PER_HOST = 3;

function create(name: string, pick: PickRandom, random: Random): Command {
  const volumes = random.below(3) === 0 ? [] : [{ name: 'data', sizeMib: 64 }];
  const priority = random.below(4) === 0 ? { priority: 10 } : {};
  // With this label, builds report their size.
  const labels = { [GROWS_LABEL]: '1' };
  const spec = vmSpecSchema.parse({ source: { kind: 'inline', volumes }, labels, ...pick(SIZES), ...priority });
  return { type: 'vmCreate', name, uid: `r${random.below(2 ** 30)}`, spec, power: 'running' };
}

/**
 * Draws the next requests. The cluster setting `reserveStopped` makes all stopped VMs keep their reservation, and
 * `reserve` in a spec does so for one VM.
 */
function drawRequests(state: ClusterState, pick: PickRandom, random: Random): Command[] {
  const names = Array.from({ length: state.hostCount * VMS_PER_HOST }, (_, at) => `big-${at}`);
  const freeName = names.find((name) => state.vm(name) === undefined);
  const vm = state.vm(pick(names));
  const roll = random.below(40);
  if (roll === 0 || state.cluster?.settings.reserveStopped === undefined)
    return [{ type: 'clusterSet', settings: { reserveStopped: roll === 0 && random.below(3) === 0 } }];
  if (vm === undefined || (freeName !== undefined && roll < 20)) return [create(freeName ?? '', pick, random)];
  if (state.cluster.settings.reserveStopped && roll < 8)
    return [{ type: 'clusterSet', settings: { reserveStopped: false } }];
  const { name } = vm;
  const { reserve, ...spec } = vm.spec;
  const start = (one: string): Command => ({ type: 'vmSetPower', name: one, power: 'running' });
  if (roll < 10) return [{ type: 'vmUpdate', name, spec: { ...vm.spec, ...pick(SIZES) }, rebuild: false }];
  if (roll < 13) return [{ type: 'vmUpdate', name, spec: reserve ? spec : { ...spec, reserve: true }, rebuild: false }];
  if (vm.power === 'stopped') {
    // An update, like an applied file, starts a VM without first checking for free capacity.
    return roll < 20 ? [{ type: 'vmUpdate', name, spec: vm.spec, rebuild: false, power: 'running' }] : [start(name)];
  }
  if (roll < 17) return [{ type: 'vmRestart', name }];
  const stoppedNeighbours = [...state.vmsOnHost(vm.assignment?.hostId)].filter(({ power }) => power === 'stopped');
  const stop: Command = { type: 'vmSetPower', name, power: 'stopped' };
  return roll < 28 ? [stop, ...stoppedNeighbours.map((one) => start(one.name))] : [stop];
}

/** What a run needs to exercise and check reservations. */
export function reservationFeature(
  world: () => World,
  state: () => ClusterState | undefined,
  random: Random,
): WorkloadFeature {
  const checker = new ReservationChecker(state);
  let users: SimulatedUsers<Command> | undefined;
  return {
    checker,
    observer: checker,
    around: (planted: Tampering) => planted,
    whyNotSettled: (hostState) => checker.whyNotSettled(hostState),
    start(trace: Trace): void {
      users = new SimulatedUsers(world(), random, trace, {
        name: 'room',
        pauseMs: 500,
        choose: (hostState, _through, pick) => drawRequests(hostState, pick, random),
        text: (command) => `asks for ${command.type}${'name' in command ? ` of ${command.name}` : ''}`,
      });
      users.start();
    },
    finish: () => users?.finish(),
  };
}
