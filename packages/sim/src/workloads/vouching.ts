/**
 * Simulates a cluster that confines its agents, while VMs move and roll back. The last agent lies about its builds, and
 * other hosts must not use a runner or source that comes only from it.
 */

import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { DriverVm, ObservedVm } from '@n3x/core/ports/driver';
import type { Ports } from '@n3x/core/ports/ports';
import { FORGED, VouchingChecker } from '../checkers/vouching.ts';
import type { ObservedHost } from '../world/observer.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';
import type { WorkloadFeature } from './parts.ts';

/**
 * Returns the lying agent's report of a VM, often with a forged runner or source. The lie depends only on the epoch and
 * the build, so that the host can settle.
 */
function withForgeries(vm: ObservedVm): ObservedVm {
  const { built, managed, currentRunner, bootedRunner } = vm;
  if (built === undefined || managed === undefined) return vm;
  // Forge the built runner, the pins (resolved sources) of the build, the current and booted runners, or nothing.
  const kind = (managed.epoch + managed.builtGeneration) % 4;
  if (kind === 0) return { ...vm, built: { ...built, runner: built.runner + FORGED } };
  if (kind === 1)
    return { ...vm, built: { ...built, pins: built.pins.map((pin) => ({ ...pin, stored: pin.stored + FORGED })) } };
  if (kind === 2)
    return {
      ...vm,
      currentRunner: currentRunner + FORGED,
      ...(bootedRunner && { bootedRunner: bootedRunner + FORGED }),
    };
  return vm;
}

/**
 * Removes the forgeries from a VM before it is built. A real host would refuse a forged source, but using the true
 * source lets every VM still run in the end.
 */
function withoutForgeries(vm: DriverVm): DriverVm {
  const text = JSON.stringify(vm, (key, value) => (key === 'agentId' ? undefined : value));
  return JSON.parse(text.replaceAll(FORGED, ''));
}

/** Wraps the ports so that `checker` checks every runner and source that the host uses or builds. */
function checkedPorts(host: ObservedHost, ports: Ports, checker: VouchingChecker): Ports {
  const { driver, standby } = ports;
  return {
    ...ports,
    driver: {
      ...driver,
      orderShutdown: (order) => driver.orderShutdown(order),
      keepSources: (sources) => {
        checker.uses(host, [...sources.keep, ...sources.copy]);
        driver.keepSources(sources);
      },
      perform: (token, action) => {
        // A build with `needs` only looks up some sources.
        if (action.type !== 'build' || action.needs !== undefined) return driver.perform(token, action);
        checker.builds(host, action.vm);
        driver.perform(token, { ...action, vm: withoutForgeries(action.vm) });
      },
    },
    ...(standby && {
      standby: {
        ...standby,
        perform: (token, action) => {
          // With `claimed`, only an agent vouches for the runner, so the host builds it itself instead of using it.
          if (action.type === 'hold' && action.vm?.claimed === undefined) checker.uses(host, [action.runner]);
          if (action.type === 'hold' && action.vm !== undefined) checker.builds(host, action.vm);
          standby.perform(token, action);
        },
      },
    }),
  };
}

/**
 * Creates a user first, which confines the agents. Afterwards sometimes moves a VM, often to the lying agent, or rolls
 * a VM back.
 */
function drawRequests(state: ClusterState, pick: PickRandom, liarId = 0): Command[] {
  if (state.table('user').size === 0) return [{ type: 'userCreate', name: 'ops' }];
  const vm = pick([...state.vms()]);
  const target = pick([state.host(liarId), pick([...state.hosts()])]);
  if (vm === undefined || vm.assignment === null || target === undefined) return [];
  const {
    name,
    uid,
    assignment: { epoch },
  } = vm;
  const move: Command = { type: 'vmMove', name, uid, epoch, cause: 'migrate', targetId: target.id };
  return pick<Command[]>([[move], [{ type: 'vmRollback', name }], [], [], []]) ?? [];
}

/** What a run needs to exercise and check builds that agents report. */
export function vouchingFeature(world: () => World, random: Random): WorkloadFeature {
  const checker = new VouchingChecker();
  let users: SimulatedUsers<Command> | undefined;
  return {
    checker,
    around: (inner) => ({
      ...inner,
      ports: (host, ports, deliver) => checkedPorts(host, inner.ports?.(host, ports, deliver) ?? ports, checker),
      input: (host, original) =>
        (inner.input?.(host, original) ?? [original]).map((input) =>
          input.type === 'observed' && host.id === checker.liarId && checker.isGuarded
            ? { ...input, vms: input.vms.map(withForgeries) }
            : input,
        ),
    }),
    start: (trace) => {
      checker.liarId = world().hosts.at(-1)?.id;
      users = new SimulatedUsers(world(), random, trace, {
        name: 'vouching',
        pauseMs: 200,
        choose: (state, _through, pick) => drawRequests(state, pick, checker.liarId),
        text: (command) => `asks for ${command.type} of ${'name' in command ? command.name : ''}`,
      });
      users.start();
    },
    finish: () => users?.finish(),
    whyNotSettled: () => undefined,
  };
}
