/** Simulates the start order: users make a few VMs depend on each other, and start, stop, rename and delete them. */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type VmSpec, vmSpecSchema } from '@n3x/core/model/vm/vm';
import { StartOrderRules } from '../checkers/start-order.ts';
import type { Trace } from '../trace/trace.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { Asker, type Pick } from './asker.ts';
import type { Parts } from './parts.ts';

const NAMES = ['dns', 'db', 'app', 'web', 'mail', 'wiki'];
/** A VM that fits no host, and so never gets ready. */
const NEVER = 'huge';
/** Time limits in seconds: one that a run reaches, and one that it does not. */
const SHORT = 20;
const LONG = 3_600;

type Asked = Extract<Command, { type: 'vmCreate' | 'vmUpdate' | 'vmDelete' | 'vmSetPower' | 'vmRestart' | 'vmRename' }>;

/** Returns spec fields that make a VM start after one or two of `candidates`. */
function orderOf(candidates: readonly string[], pick: Pick, random: Random): Partial<VmSpec> {
  const after = [...new Set([pick(candidates), random.below(3) === 0 ? pick(candidates) : undefined])];
  const names = after.filter((name) => name !== undefined).sort();
  if (names.length === 0) return {};
  return { after: names, afterTimeoutSeconds: names.includes(NEVER) || random.below(3) === 0 ? SHORT : LONG };
}

function create(name: string, changes: Partial<VmSpec>, random: Random): Asked {
  const spec = vmSpecSchema.parse({ source: { kind: 'inline' }, memoryMib: 64, ...changes });
  return { type: 'vmCreate', name, uid: `o${random.below(2 ** 30)}`, spec, power: 'running' };
}

function choose(state: ClusterState, pick: Pick, random: Random): Asked[] {
  if (state.vm(NEVER) === undefined) return [create(NEVER, { memoryMib: 32 * 1_048_576 }, random)];
  const vms = NAMES.flatMap((name) => state.vm(name) ?? []);
  const names = vms.map(({ name }) => name);
  const candidates = random.below(8) === 0 ? [NEVER] : names;
  const free = NAMES.find((name) => !names.includes(name));
  const vm = pick(vms);
  if (vm === undefined || vms.length < NAMES.length - 1) {
    const failover = random.below(2) === 0 ? 'stay' : 'restart';
    return [create(free ?? '', { failover, ...orderOf(candidates, pick, random) }, random)];
  }
  const { name, spec } = vm;
  const stopped = vms.filter(({ power }) => power === 'stopped');
  const kind = random.below(40);
  if (kind < 10) return stopped.map((one) => ({ type: 'vmSetPower', name: one.name, power: 'running' }));
  if (kind === 10) return [{ type: 'vmDelete', name }];
  if (kind < 13) return free === undefined ? [] : [{ type: 'vmRename', name, to: free }];
  if (kind < 17)
    return [{ type: 'vmUpdate', name, spec: { ...spec, ...orderOf(candidates, pick, random) }, rebuild: false }];
  const chain = [name, ...(spec.after ?? [])].filter((one) => one !== NEVER);
  if (kind < 19) return chain.map((one) => ({ type: 'vmSetPower', name: one, power: 'stopped' }));
  return kind < 21 ? chain.reverse().map((one) => ({ type: 'vmRestart', name: one })) : [];
}

/** What a run needs to exercise and check the start order. */
export function startOrderParts(
  world: () => World,
  state: () => ClusterState | undefined,
  random: Random,
  hasSingleFaults: boolean,
): Parts {
  const rules = new StartOrderRules(world, state, hasSingleFaults);
  let users: Asker<Asked> | undefined;
  return {
    rules,
    observer: rules,
    around: (planted: Tampering) => planted,
    whyNotSettled: () => undefined,
    start(trace: Trace): void {
      users = new Asker(world(), random, trace, {
        name: 'order',
        pauseMs: 700,
        choose: (seen, _through, pick) => choose(seen, pick, random),
        text: ({ type, name }) => `asks for ${type} of ${name}`,
      });
      users.start();
    },
    finish: () => users?.finish(),
  };
}
