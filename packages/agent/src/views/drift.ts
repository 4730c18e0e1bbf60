/**
 * Detects drift: differences between the system that a host runs and what its flake describes or its last rollout
 * installed.
 */

import type { HostDrift } from '@n3x/core/api/host-system-routes';
import { NONE } from '@n3x/core/base/none';
import { hostOf } from '@n3x/core/machine/rollout/guard';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Rollout } from '@n3x/core/model/rollout/rollout';
import { isTaken, type RolloutHost } from '@n3x/core/model/rollout/rollout-host';
import type { SystemFacts } from '../drivers/system/inspection.ts';

/** Returns the rollouts that include the host `name`, newest first, each with the host's entry (`one`). */
function rolloutsOf(state: ClusterState, name: string): { readonly rollout: Rollout; readonly one: RolloutHost }[] {
  const hostId = state.hostByName(name)?.id ?? NONE;
  return [...state.table('rollout').all()]
    .sort((a, b) => b.createdIndex - a.createdIndex)
    .flatMap((rollout) => {
      const one = hostOf(state, rollout, hostId);
      return one === undefined ? [] : [{ rollout, one }];
    });
}

/**
 * Returns the flake that the host was last meant to run, as the user named it. Only rollouts with the action `switch`
 * (a lasting change of the system) count, unless they are merely planned or were aborted before this host.
 */
export function lastFlake(state: ClusterState, name: string): string | undefined {
  const last = rolloutsOf(state, name).find(({ rollout, one }) => {
    const wasAbortedBeforeHost = rollout.state === 'aborted' && one.step === 'skipped';
    return rollout.spec.action === 'switch' && rollout.state !== 'planned' && !wasAbortedBeforeHost;
  });
  return last?.rollout.spec.flake;
}

/**
 * Returns the system that a rollout left running on the host. Undefined if the host has not finished, failed or was
 * skipped. `from` and `to` are the systems before and after the change, and `back` marks a rollback.
 */
function systemAfterRollout({ step, back, from, to }: RolloutHost): string | undefined {
  switch (step) {
    case 'unchanged':
      return to;
    case 'tried':
      return from;
    case 'updated':
    case 'returned':
      // Normally an `updated` host runs `to`, and a `returned` one runs `from`. In a rollback the result is the
      // reverse.
      return (step === 'updated') === (back !== true) ? to : from;
    default:
      return undefined;
  }
}

/**
 * Compares a host with its flake and with its last rollout. In `facts`, `running` is the present system, `next` the one
 * for the next boot, and `wanted` the one that the flake describes.
 */
export function driftOf(state: ClusterState, name: string, facts: SystemFacts): HostDrift {
  const { running, next, reboot, flake, wanted, problem } = facts;
  const rollouts = rolloutsOf(state, name);
  const last = rollouts.find(({ one }) => systemAfterRollout(one) !== undefined);
  const installed = last === undefined ? undefined : systemAfterRollout(last.one);
  const items: HostDrift['items'] = [];
  if (wanted !== undefined && wanted !== running) {
    items.push({ kind: 'flake', message: 'the flake describes another system' });
  }
  // While a rollout has the host out of service, its system is expected to differ.
  const isChanging = rollouts.some(({ one }) => isTaken(one));
  if (!isChanging && installed !== undefined && installed !== running) {
    items.push({ kind: 'switched', message: `somebody has switched it since rollout ${last?.rollout.name}` });
  }
  if (!isChanging && next !== running) {
    items.push({ kind: 'next', message: 'the next boot starts another system' });
  }
  if (reboot.length > 0) items.push({ kind: 'reboot', message: `needs a reboot: ${reboot.join(', ')}` });
  return { host: name, running, next, flake: flake ?? null, wanted: wanted ?? null, problem, items };
}
