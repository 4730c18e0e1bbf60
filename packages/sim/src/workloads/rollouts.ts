/** Users who roll out new NixOS configurations, and who pause, resume and abort rollouts. */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { isFinished } from '@n3x/core/model/rollout/rollout';
import type { Trace } from '../trace/trace.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';
import { LOCK_SLOTS } from './locks.ts';
import type { Workload } from './operation.ts';
import { maintainers } from './upkeep.ts';

/** Number of different configurations. */
const FLAKE_COUNT = 12;
/** Lifetime of a claim on a lock for a reboot, in ms. */
const REBOOT_MS = 15_000;

/** The users who change NixOS systems. With `sharedLocks`, most of their rollouts need a lock. */
export function rolloutUsers(
  world: World,
  random: Random,
  trace: Trace,
  { sharedLocks, upkeep, hooks }: Workload,
): SimulatedUsers<Command> {
  if (upkeep) return maintainers(world, random, trace, hooks);
  return new SimulatedUsers(world, random, trace, {
    name: 'roller',
    pauseMs: 2_500,
    choose: (state, _through, pick) => {
      if (hooks) for (const { system } of world.hosts) system.hooks.exist = true;
      if (sharedLocks && random.below(2) === 0) return rebootLockRequest(state, pick);
      const command = drawRequest(state, pick, random);
      if (command === undefined) return [];
      return [sharedLocks && random.below(5) > 0 ? withLock(command, pick) : command];
    },
    text: (command) => {
      if (command.type === 'lockAcquire') return `reboots ${command.holder} under lock ${command.name}`;
      if (command.type === 'lockRelease') return `has rebooted ${command.holder}`;
      return command.type === 'rolloutSet' ? `asks to ${command.action} rollout ${command.name}` : 'starts a rollout';
    },
  });
}

/** Returns a command with which a random host claims or releases a lock slot for a reboot outside any rollout. */
function rebootLockRequest(state: ClusterState, pick: PickRandom): Command[] {
  const host = pick([...state.hosts()]);
  const [name = ''] = pick([...LOCK_SLOTS]) ?? [];
  if (host === undefined) return [];
  const holder = `reboot/${host.name}`;
  const hold = state
    .table('lock')
    .get(name)
    ?.holders.find((one) => one.holder === holder);
  if (hold !== undefined) return [{ type: 'lockRelease', name, holder, token: hold.token }];
  const slots = LOCK_SLOTS.get(name) ?? 1;
  return [
    { type: 'lockAcquire', name, holder, reason: 'reboot', ttlMs: REBOOT_MS, slots, wait: false, hostId: host.id },
  ];
}

/** Makes the hosts of a new rollout need slots of a random lock. Returns other commands unchanged. */
function withLock(command: Command, pick: PickRandom): Command {
  const [lock, lockSlots] = pick([...LOCK_SLOTS]) ?? [];
  if (command.type !== 'rolloutCreate' || lock === undefined || lockSlots === undefined) return command;
  return { ...command, spec: { ...command.spec, lock, lockSlots } };
}

/**
 * Usually steers an unfinished rollout, if there is one. Otherwise creates a new rollout, or sometimes rolls a finished
 * one back. An abort with `back` rolls the updated hosts back.
 */
function drawRequest(state: ClusterState, pick: PickRandom, random: Random): Command | undefined {
  const open = [...state.table('rollout').all()].filter((rollout) => !isFinished(rollout));
  const openRollout = pick(open);
  if (openRollout !== undefined && random.below(3) > 0) {
    if (openRollout.state === 'paused') {
      const aborts = random.below(2) === 0;
      return {
        type: 'rolloutSet',
        name: openRollout.name,
        ...(aborts ? { action: 'abort', back: random.below(2) === 0 } : { action: 'resume' }),
      };
    }
    if (openRollout.state === 'planned') return { type: 'rolloutSet', name: openRollout.name, action: 'start' };
    if (random.below(8) > 0) return undefined;
    return {
      type: 'rolloutSet',
      name: openRollout.name,
      ...(random.below(2) === 0 ? { action: 'pause' } : { action: 'abort', back: random.below(2) === 0 }),
    };
  }
  const finished = pick([...state.table('rollout').all()].filter(isFinished));
  if (finished !== undefined && random.below(8) === 0) {
    return { type: 'rolloutSet', name: finished.name, action: 'abort', back: true };
  }
  const names = [...state.hosts()].map(({ name }) => name).filter(() => random.below(4) > 0);
  const roll = random.below(10);
  return {
    type: 'rolloutCreate',
    ...(names.length === 0 ? {} : { hosts: names }),
    /** With `plan`, the hosts only build until a user starts the rollout. */
    plan: random.below(6) === 0,
    spec: {
      ...(roll === 0
        ? { action: 'reboot' as const }
        : { action: roll === 1 ? 'test' : 'switch', flake: `sim:f${random.below(FLAKE_COUNT)}` }),
      canary: random.below(2),
      maxUnavailable: random.below(3) === 0 ? '50%' : 1 + random.below(3),
      soakSeconds: random.below(4),
      timeoutSeconds: 30,
      checks: [],
      drainSeconds: random.below(2) * 8,
      offline: 'skip',
    },
  };
}
