/** Users who keep most hosts cordoned. */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { Trace } from '../trace/trace.ts';
import type { World } from '../world/world.ts';
import { SimulatedUsers } from './asker.ts';
import type { Workload } from './operation.ts';

type Cordon = Extract<Command, { type: 'hostSet' }>;

/**
 * Creates these users, and starts them if the workload asks for cordons. They act only once there are at least three
 * VMs.
 */
export function startCordons(workload: Workload, world: World, random: Random, trace: Trace): SimulatedUsers<Cordon> {
  const { pauseMs = 0, uncordonOneIn = 1 } = workload.cordons ?? {};
  const users = new SimulatedUsers<Cordon>(world, random, trace, {
    name: 'cordon',
    pauseMs,
    choose: (state, _through, pick) => {
      const name = state.vmCount < 3 ? undefined : pick([...state.hosts()])?.name;
      return name === undefined ? [] : [{ type: 'hostSet', name, cordoned: random.below(uncordonOneIn) > 0 }];
    },
    text: ({ name, cordoned }) => `${cordoned ? 'cordons' : 'uncordons'} ${name}`,
  });
  if (workload.cordons) users.start();
  return users;
}
