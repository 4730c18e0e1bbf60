/** Handlers that reboot and power off hosts, and that let a host run its VMs without a quorum (`run-alone`). */
import { requireLoneHost } from '@n3x/core/api/alone-refusal';
import { hostPowerSchema, powerAnswerSchema } from '@n3x/core/api/power-routes';
import type { RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { rebootObstacle } from '@n3x/core/machine/host/reboot-obstacle';
import type { Host } from '@n3x/core/model/host/host';
import { LOCK_SLOTS_MAX } from '@n3x/core/model/lock/lock';
import type { PowerAction } from '../../drivers/host/host-shutdown.ts';
import type { Call } from '../calls/call.ts';
import { knownHost } from '../calls/unknown-object.ts';
import { askNamedHost } from './on-host.ts';

const REBOOT_LOCK = 'n3x-reboot';
/** Time in ms within which a host that was ordered to reboot announces its shutdown to the cluster. */
const ANNOUNCE_WITHIN_MS = 5_000;

/**
 * Claims the reboot lock for a voter that is about to go down. It then counts as away for `ttlMs`, so that the quorum
 * check of a second order sees it. After that, it counts as away only if it has announced its shutdown or is
 * unreachable. Returns the reason if the claim is refused.
 */
export async function claimRebootLock(
  call: Pick<Call, 'backend' | 'command'>,
  { id, name, membership }: Host,
  reason: string,
  ttlMs: number,
): Promise<string | undefined> {
  const { backend } = call;
  // No claim is needed for a host that does not vote, or if it is this host and cannot shut itself down.
  if (membership !== 'voter' || (id === backend.local().hostId && backend.power.problem !== undefined))
    return undefined;
  const claim = { name: REBOOT_LOCK, holder: name, hostId: id, reason, ttlMs };
  try {
    await call.command({ type: 'lockAcquire', ...claim, slots: LOCK_SLOTS_MAX, wait: false });
    return undefined;
  } catch (error) {
    if (error instanceof N3xError && error.code === 'N3X_REFUSED') return error.message;
    throw error;
  }
}

/** `GET /v1/hosts/:name/power` */
async function getHostPower(call: Call<'getHostPower'>): Promise<RouteResult<'getHostPower'>> {
  const { backend, params } = call;
  const state = call.stateNow();
  const host = knownHost(state, params.name);
  const obstacle = rebootObstacle(state, host) ?? null;
  if (host.id !== backend.local().hostId)
    return { ...(await askNamedHost(call, host.name, hostPowerSchema)), obstacle };
  return { host: host.name, bootId: await backend.power.bootId(), problem: backend.power.problem ?? null, obstacle };
}

/**
 * Reboots or powers off the named host, and forwards the request if that is another host. Does nothing if the request
 * has a `bootId` and the host has booted since.
 */
async function orderShutdown(
  call: Call<'rebootHost'> | Call<'powerOffHost'>,
  action: PowerAction,
): Promise<RouteResult<'rebootHost'>> {
  const { backend, params, body } = call;
  const { id, name } = knownHost(call.stateNow(), params.name);
  await call.caller.record();
  if (id !== backend.local().hostId) return await askNamedHost(call, name, powerAnswerSchema);
  const hasRebooted = body.bootId !== undefined && body.bootId !== (await backend.power.bootId());
  return { host: name, changed: !hasRebooted && (await backend.power.order(action, name)) };
}

/**
 * `POST /v1/hosts/:name/reboot`. The host that takes the request checks whether the reboot is safe, because the named
 * host's state may be behind.
 */
async function rebootHost(call: Call<'rebootHost'>): Promise<RouteResult<'rebootHost'>> {
  const { name } = call.params;
  if (!call.body.force && call.caller.arrival.isForwarded !== true) {
    const state = await call.stateFor('linearizable');
    const host = knownHost(state, name);
    const obstacle =
      rebootObstacle(state, host) ?? (await claimRebootLock(call, host, 'host reboot', ANNOUNCE_WITHIN_MS));
    if (obstacle !== undefined) {
      throw new N3xError('N3X_REFUSED', `${obstacle}; try again later, or add --force`, { details: { name } });
    }
  }
  return await orderShutdown(call, 'reboot');
}

/** `POST /v1/hosts/:name/poweroff` */
function powerOffHost(call: Call<'powerOffHost'>): Promise<RouteResult<'powerOffHost'>> {
  return orderShutdown(call, 'poweroff');
}

/** `POST /v1/local/run-alone` */
async function runAlone({ backend, body, caller }: Call<'runAlone'>): Promise<RouteResult<'runAlone'>> {
  const before = backend.local();
  const { name } = before;
  if (body.name !== name) {
    throw new N3xError('N3X_REFUSED', `this request went to host ${name}: send it to host ${body.name} itself`);
  }
  requireLoneHost(before);
  await caller.record();
  if (await backend.runAlone()) return { host: name, changed: before.runsAlone !== true };
  throw new N3xError('N3X_REFUSED', `host ${name} has just heard from other hosts: see \`n3xctl cluster status\``);
}

/** Handlers for the power of hosts, by operation id. */
export const POWER_HANDLERS = { getHostPower, rebootHost, powerOffHost, runAlone };
