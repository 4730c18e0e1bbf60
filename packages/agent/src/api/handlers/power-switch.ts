/**
 * Reads and switches the power of a host, by Wake-on-LAN (`wol`), or by IPMI through its BMC (management controller).
 * The answering host sends the packets, so this needs no quorum.
 */
import type { RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { isHeard, orderForBmc, type PowerOrder, whyNoPowerCut } from '@n3x/core/machine/host/power-switch';
import type { Host } from '@n3x/core/model/host/host';
import type { Bmc, PowerMethod } from '@n3x/core/model/host/power-method';
import { IPMI_RUN_MS, Ipmi } from '../../drivers/power/ipmi.ts';
import { wake } from '../../drivers/power/wake-on-lan.ts';
import type { Call } from '../calls/call.ts';
import { serverKeyring } from '../calls/server-keyring.ts';
import { knownHost, knownObject } from '../calls/unknown-object.ts';
import { claimRebootLock } from './power.ts';

/** Time limit in ms for catching up with the leader. After it, this host uses its own state, which may be stale. */
const CATCH_UP_MS = 3_000;
/**
 * Time in ms for which a voter counts as down in quorum checks once its power is to be cut. It covers two runs of
 * ipmitool, and the time for the leader to notice the loss.
 */
const AWAY_MS = 2 * IPMI_RUN_MS + 10_000;
const RECENT_ANSWERS_MAX = 256;

type PowerCall = Call<'getPowerSwitch' | 'switchHostOn' | 'switchHostOff' | 'cycleHost'>;
type Answer = RouteResult<'cycleHost'>;

/** What a user asks for. */
export interface PowerRequest {
  readonly order: PowerOrder;
  /** Cut the power without checking that this is safe. */
  readonly force?: boolean;
  /** Boot from the network, with this kind of firmware. */
  readonly pxe?: 'uefi' | 'bios' | undefined;
}

/** The host whose power is read or switched. */
interface Target {
  readonly host: Host;
  readonly method: PowerMethod;
  /** The fields that every answer has. `from` is the name of the answering host. */
  readonly about: Omit<Answer, 'changed'>;
  /** Whether the answering host has a quorum. */
  readonly hasQuorum: boolean;
  /** The end of the request, by `performance.now()`. */
  readonly deadline: number;
}

/** The answers of the latest power orders, by request, so that a retry does not cycle a machine twice. */
const recentAnswers = new Map<string, Promise<Answer>>();
/**
 * A BMC has few sessions. So concurrent reads share one run of ipmitool, and each host takes one order at a time. Both
 * collections are keyed by the host's uid.
 */
const pendingReads = new Map<string, Promise<'on' | 'off'>>();
const busyHosts = new Set<string>();

function refusal(message: string): N3xError {
  return new N3xError('N3X_REFUSED', message);
}

/** Waits briefly for a read barrier. Returns whether it has passed, which shows that this host has a quorum. */
async function catchUp({ backend, caller, timeoutMs, signal }: PowerCall): Promise<boolean> {
  try {
    await backend.readBarrier({ timeoutMs: Math.min(CATCH_UP_MS, timeoutMs / 4), signal });
  } catch (error) {
    if (error instanceof N3xError && !signal.aborted) return false;
    throw error;
  }
  caller.recheck();
  return true;
}

async function targetOf(call: PowerCall): Promise<Target> {
  const deadline = performance.now() + call.timeoutMs;
  const hasQuorum = await catchUp(call);
  const host = knownHost(hasQuorum ? call.stateNow() : await call.stateFor('stale'), call.params.name);
  const { name, powerMethod: method } = host;
  if (method === undefined)
    throw refusal(`host ${name} has no power method: see \`n3xctl host power-method set --help\``);
  const about = { host: name, method: method.type, from: call.backend.local().name };
  return { host, method, about, hasQuorum, deadline };
}

async function connect(call: PowerCall, { about: { host, from }, deadline }: Target, bmc: Bmc): Promise<Ipmi> {
  const keyring = await serverKeyring(call);
  return new Ipmi(
    { bmc, host, from, deadline },
    await keyring.open(knownObject(call.stateNow(), 'secret', bmc.secret)),
  );
}

/** `GET /v1/hosts/:name/power-switch` */
export async function readPower(call: PowerCall): Promise<RouteResult<'getPowerSwitch'>> {
  const target = await targetOf(call);
  const { host, method, about } = target;
  const { uid, reachable } = host;
  if (method.type === 'wol') return { ...about, reachable, power: isHeard(host) ? 'on' : 'unknown' };
  const ipmi = await connect(call, target, method);
  const power = pendingReads.get(uid) ?? ipmi.power().finally(() => pendingReads.delete(uid));
  pendingReads.set(uid, power);
  return { ...about, reachable, power: await power };
}

/** Throws unless it is safe to cut the host's power. `--force` skips this check. */
async function assertSafeToCut(call: PowerCall, { about, hasQuorum }: Target): Promise<void> {
  // Without a quorum this host's state may be old. The other hosts may have a quorum, and run VMs on the target.
  if (!hasQuorum) {
    throw refusal(
      `host ${about.from} has no quorum, so it cannot know whether ${about.host} is needed: ask another host, or add --force`,
    );
  }
  const state = call.stateNow();
  const host = knownHost(state, about.host);
  const obstacle = whyNoPowerCut(state, host);
  if (obstacle !== undefined) throw refusal(`${obstacle}, or add --force`);
  const lockRefusal = isHeard(host) ? await claimRebootLock(call, host, 'host power', AWAY_MS) : undefined;
  if (lockRefusal !== undefined) throw refusal(`${lockRefusal}; try again later, or add --force`);
}

/** Sends the order to the host's BMC, unless the power is already as wanted. Returns whether it has sent one. */
async function orderBmc(call: PowerCall, target: Target, bmc: Bmc, request: PowerRequest): Promise<boolean> {
  const { name, id } = target.host;
  // A host must not cut its own power, because its answer and its audit line could be lost.
  if (request.order !== 'on' && id === call.backend.local().hostId)
    throw refusal(`host ${name} cannot cut its own power: run this on another server, or use \`n3xctl host reboot\``);
  const ipmi = await connect(call, target, bmc);
  const order = orderForBmc(request.order, await ipmi.power());
  if (order === undefined) {
    if (request.pxe === undefined) return false;
    throw refusal(`host ${name} is on already: use \`n3xctl host power ${name} cycle --pxe ${request.pxe}\``);
  }
  if (order !== 'on' && request.force !== true) await assertSafeToCut(call, target);
  await call.caller.record();
  if (request.pxe !== undefined) await ipmi.bootFromNetwork(request.pxe);
  await ipmi.switch(order);
  return true;
}

async function executeOrder(call: PowerCall, request: PowerRequest): Promise<Answer> {
  const target = await targetOf(call);
  const { host, method, about } = target;
  if (method.type === 'wol') {
    if (request.order !== 'on' || request.pxe !== undefined) {
      const what = request.order === 'on' ? '--pxe' : `"${request.order}"`;
      throw refusal(`host ${host.name} has Wake-on-LAN, which can only switch it on: ${what} needs a BMC`);
    }
    await call.caller.record();
    // Also wake a host that counts as reachable: it may have gone down a moment ago.
    await wake(method, about.from);
    return { ...about, changed: true };
  }
  if (busyHosts.has(host.uid))
    throw new N3xError('N3X_CONFLICT', `the BMC of host ${host.name} is busy with another command: try again`);
  busyHosts.add(host.uid);
  return { ...about, changed: await orderBmc(call, target, method, request).finally(() => busyHosts.delete(host.uid)) };
}

/** `POST /v1/hosts/:name/power-switch/ORDER` */
export async function switchPower(call: PowerCall, request: PowerRequest): Promise<Answer> {
  const { name } = call.params;
  if (request.pxe !== undefined)
    call.caller.require({ action: 'host.powercycle', name, because: 'A boot from the network starts another system' });
  const key = JSON.stringify([call.options().requestId, name, request]);
  const answer = recentAnswers.get(key) ?? executeOrder(call, request);
  recentAnswers.set(key, answer);
  const [oldest = key] = recentAnswers.keys();
  if (recentAnswers.size > RECENT_ANSWERS_MAX) recentAnswers.delete(oldest);
  try {
    return await answer;
  } catch (error) {
    // Only a BMC that did not answer may have taken the order. After any other failure, a retry may run again.
    if (!(error instanceof N3xError) || error.code !== 'N3X_UNREACHABLE') recentAnswers.delete(key);
    throw error;
  }
}
