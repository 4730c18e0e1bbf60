/**
 * Simulates users who keep sets of VMs, and meanwhile drain, rebalance and reboot the hosts. Some new host systems
 * cannot run guests.
 */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { isFinished, type Rollout } from '@n3x/core/model/rollout/rollout';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import { planRebalance } from '@n3x/core/scheduler/rebalance';
import type { Trace } from '../trace/trace.ts';
import { KERNELS } from '../world/simulated-system.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';

const SET_NAMES = ['web', 'db'] as const;
const template = vmSpecSchema.parse({ source: { kind: 'inline' }, memoryMib: 64, readyTimeoutSeconds: 8 });

/**
 * Returns the users who maintain the hosts. With `hasHooks`, hosts run hooks around their turns in a rollout, and the
 * users restart VMs while a host's first hook runs.
 */
export function maintainers(world: World, random: Random, trace: Trace, hasHooks = false): SimulatedUsers<Command> {
  return new SimulatedUsers(world, random, trace, {
    name: 'maintainer',
    pauseMs: 1_500,
    choose: (state, _through, pick) => {
      if (hasHooks) for (const { system } of world.hosts) system.hooks.exist = true;
      const isHookRunning = world.hosts.some(({ system }) => system.hooks.service === 'leaving');
      if (isHookRunning) return [{ type: 'vmRestart', name: pick([...state.vms()])?.name ?? 'web-0' }];
      const missing = SET_NAMES.filter((name) => state.table('vmset').get(name) === undefined);
      if (missing.length > 0) return missing.map((name) => newSet(name, random));
      const open = [...state.table('rollout').all()].find((rollout) => !isFinished(rollout));
      return open === undefined ? nextMaintenance(state, pick, random) : steerRollout(state, open, random);
    },
    text: (command) => `asks for ${command.type}${command.type === 'rolloutSet' ? ` ${command.action}` : ''}`,
  });
}

function newSet(name: string, random: Random): Command {
  const limits = { replicas: 2 + random.below(4), maxUnavailable: name === 'web' ? 1 : 1 + random.below(2) };
  return { type: 'vmSetCreate', name, uid: name, template, ...limits, onFailure: 'pause' };
}

/**
 * Returns the next maintenance step while no rollout runs: a drain or its end, a rebalance, or a rollout of a new
 * kernel.
 */
function nextMaintenance(state: ClusterState, pick: PickRandom, random: Random): Command[] {
  const hosts = [...state.hosts()];
  const drained = hosts.find(({ drain }) => drain !== undefined);
  if (drained !== undefined) {
    const undrains = drained.drain?.outcome !== undefined || random.below(8) === 0;
    return undrains ? [{ type: 'hostUndrain', name: drained.name }] : [];
  }
  const roll = random.below(10);
  if (roll < 2) return [{ type: 'hostDrain', name: pick(hosts)?.name ?? '', mode: 'drain', parallel: 4 }];
  if (roll < 5) {
    const moves = planRebalance(state, 8).moves.map(({ from: _from, to: _to, gain: _gain, ...move }) => move);
    return moves.length === 0 ? [] : [{ type: 'clusterRebalance', moves }];
  }
  const kernel = random.below(3) === 0 ? KERNELS.noGuests : KERNELS.good;
  return [
    {
      type: 'rolloutCreate',
      plan: false,
      spec: {
        action: 'switch',
        flake: `sim:${kernel}${random.below(100)}`,
        checks: [],
        offline: 'skip',
        canary: random.below(2),
        maxUnavailable: random.below(4) === 0 ? 2 : 1,
        soakSeconds: random.below(3),
        timeoutSeconds: 30,
        drainSeconds: pick([0, 4, 30, 30, 30]) ?? 0,
      },
    },
  ];
}

/** Sometimes returns a command that resumes or aborts a paused rollout, or pauses a running rollout during a drain. */
function steerRollout(state: ClusterState, { name, state: now }: Rollout, random: Random): Command[] {
  if (now === 'paused' && random.below(3) === 0) {
    return [
      { type: 'rolloutSet', name, ...(random.below(3) === 0 ? { action: 'abort', back: true } : { action: 'resume' }) },
    ];
  }
  const isAnyHostDraining = [...state.hosts()].some(({ drain }) => drain !== undefined);
  return now === 'running' && isAnyHostDraining && random.below(8) === 0
    ? [{ type: 'rolloutSet', name, action: 'pause' }]
    : [];
}
