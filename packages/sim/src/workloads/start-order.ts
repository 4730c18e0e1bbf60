/** Simulates the start order: users make a few VMs depend on each other, and start, stop, rename and delete them. */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type VmSpec, vmSpecSchema } from '@n3x/core/model/vm/vm';
import { StartOrderChecker } from '../checkers/start-order.ts';
import type { Trace } from '../trace/trace.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';
import type { WorkloadFeature } from './parts.ts';

const VM_NAMES = ['dns', 'db', 'app', 'web', 'mail', 'wiki'];
/** A VM that fits no host, and so never gets ready. */
const NEVER_READY_VM = 'huge';
/**
 * Times in seconds after which a VM starts without those that it waits for: one that a run reaches, and one that it
 * does not.
 */
const SHORT_WAIT_SECONDS = 20;
const LONG_WAIT_SECONDS = 3_600;

type UserRequest = Extract<
  Command,
  { type: 'vmCreate' | 'vmUpdate' | 'vmDelete' | 'vmSetPower' | 'vmRestart' | 'vmRename' }
>;

/** Returns spec fields that make a VM start after one or two of `candidates`. */
function drawStartOrder(candidates: readonly string[], pick: PickRandom, random: Random): Partial<VmSpec> {
  const after = [...new Set([pick(candidates), random.below(3) === 0 ? pick(candidates) : undefined])];
  const names = after.filter((name) => name !== undefined).sort();
  if (names.length === 0) return {};
  return {
    after: names,
    afterTimeoutSeconds:
      names.includes(NEVER_READY_VM) || random.below(3) === 0 ? SHORT_WAIT_SECONDS : LONG_WAIT_SECONDS,
  };
}

function create(name: string, changes: Partial<VmSpec>, random: Random): UserRequest {
  const spec = vmSpecSchema.parse({ source: { kind: 'inline' }, memoryMib: 64, ...changes });
  return { type: 'vmCreate', name, uid: `o${random.below(2 ** 30)}`, spec, power: 'running' };
}

function drawRequests(state: ClusterState, pick: PickRandom, random: Random): UserRequest[] {
  if (state.vm(NEVER_READY_VM) === undefined) return [create(NEVER_READY_VM, { memoryMib: 32 * 1_048_576 }, random)];
  const vms = VM_NAMES.flatMap((name) => state.vm(name) ?? []);
  const names = vms.map(({ name }) => name);
  const candidates = random.below(8) === 0 ? [NEVER_READY_VM] : names;
  const freeName = VM_NAMES.find((name) => !names.includes(name));
  const vm = pick(vms);
  // One name stays free for renames.
  if (vm === undefined || vms.length < VM_NAMES.length - 1) {
    const failover = random.below(2) === 0 ? 'stay' : 'restart';
    return [create(freeName ?? '', { failover, ...drawStartOrder(candidates, pick, random) }, random)];
  }
  const { name, spec } = vm;
  const stopped = vms.filter(({ power }) => power === 'stopped');
  const roll = random.below(40);
  if (roll < 10) return stopped.map((one) => ({ type: 'vmSetPower', name: one.name, power: 'running' }));
  if (roll === 10) return [{ type: 'vmDelete', name }];
  if (roll < 13) return freeName === undefined ? [] : [{ type: 'vmRename', name, to: freeName }];
  if (roll < 17)
    return [{ type: 'vmUpdate', name, spec: { ...spec, ...drawStartOrder(candidates, pick, random) }, rebuild: false }];
  const chain = [name, ...(spec.after ?? [])].filter((one) => one !== NEVER_READY_VM);
  if (roll < 19) return chain.map((one) => ({ type: 'vmSetPower', name: one, power: 'stopped' }));
  return roll < 21 ? chain.reverse().map((one) => ({ type: 'vmRestart', name: one })) : [];
}

/** What a run needs to exercise and check the start order. */
export function startOrderFeature(
  world: () => World,
  state: () => ClusterState | undefined,
  random: Random,
  hasSingleFaults: boolean,
): WorkloadFeature {
  const checker = new StartOrderChecker(world, state, hasSingleFaults);
  let users: SimulatedUsers<UserRequest> | undefined;
  return {
    checker,
    observer: checker,
    around: (planted: Tampering) => planted,
    whyNotSettled: () => undefined,
    start(trace: Trace): void {
      users = new SimulatedUsers(world(), random, trace, {
        name: 'order',
        pauseMs: 700,
        choose: (hostState, _through, pick) => drawRequests(hostState, pick, random),
        text: ({ type, name }) => `asks for ${type} of ${name}`,
      });
      users.start();
    },
    finish: () => users?.finish(),
  };
}
