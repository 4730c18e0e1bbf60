/**
 * Simulates notifications: receivers, the rules to check, and users who cause warnings by creating VMs that fit on no
 * host.
 */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { vmSpecSchema } from '@n3x/core/model/vm/vm';
import { NAMED_MAX } from '@n3x/core/model/warning/warning';
import { NotificationChecker } from '../checkers/notifications.ts';
import type { Trace } from '../trace/trace.ts';
import { SILENT_CHANNEL, SimulatedReceivers } from '../world/simulated-receivers.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { SimulatedUsers } from './asker.ts';
import type { WorkloadFeature } from './parts.ts';

const CHANNELS = ['pager', 'phone', SILENT_CHANNEL];
const OVERSIZED_SPEC = vmSpecSchema.parse({ source: { kind: 'inline' }, memoryMib: 64, vcpu: 200 });
/** More VMs than the maximum number of warnings that are reported individually. */
const VM_NAMES = Array.from({ length: NAMED_MAX + 4 }, (_, number) => `huge-${number}`);

type UserRequest = Extract<Command, { type: 'channelCreate' | 'channelTest' | 'vmCreate' | 'vmDelete' }>;

/**
 * Returns commands that create the missing channels, test a channel, or create or delete oversized VMs. This usually
 * starts or ends one warning, and sometimes many at once.
 */
function drawRequests(state: ClusterState, random: Random): UserRequest[] {
  const missing = CHANNELS.filter((name) => state.table('channel').get(name) === undefined);
  const settings = { type: 'webhook', urlFile: '/url', afterSeconds: 1 } as const;
  if (missing.length > 0) return missing.map((name) => ({ type: 'channelCreate', name, settings }));
  const roll = random.below(12);
  if (roll === 0) return [{ type: 'channelTest', name: CHANNELS[random.below(CHANNELS.length)] ?? '' }];
  return (roll === 1 ? VM_NAMES : [`huge-${random.below(4)}`]).map((name) =>
    state.vm(name) === undefined
      ? { type: 'vmCreate', name, uid: `n${random.below(2 ** 30)}`, spec: OVERSIZED_SPEC, power: 'running' }
      : { type: 'vmDelete', name },
  );
}

/** What a run needs to exercise and check notifications. */
export class NotificationFeature implements WorkloadFeature {
  readonly checker: NotificationChecker;
  readonly #receivers: SimulatedReceivers;
  readonly #world: () => World;
  readonly #random: Random;
  #users: SimulatedUsers<UserRequest> | undefined;

  constructor(world: () => World, random: Random) {
    this.#world = world;
    this.#random = random.fork('users');
    this.checker = new NotificationChecker(() => world().timeline.nowMs);
    this.#receivers = new SimulatedReceivers(world, random.fork('receivers'), this.checker);
  }

  around(planted: Tampering): Tampering {
    return this.#receivers.around(planted);
  }

  whyNotSettled(state: ClusterState): string | undefined {
    return this.checker.whyNotSettled(state, this.#world().leader?.clock.wallMs ?? 0);
  }

  start(trace: Trace): void {
    this.#users = new SimulatedUsers(this.#world(), this.#random, trace, {
      name: 'notify',
      pauseMs: 600,
      choose: (state) => drawRequests(state, this.#random),
      text: ({ type, name }) => `asks for ${type} of ${name}`,
    });
    this.#users.start();
  }

  finish(): void {
    this.#users?.finish();
    this.#receivers.isFlaky = false;
  }
}
