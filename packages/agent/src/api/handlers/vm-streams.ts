/**
 * Serves VM logs, and has the forwarding helpers that consoles use too. Any host accepts such a request, but only the
 * VM's host can answer it.
 */

import type { Duplex } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { N3xError } from '@n3x/core/base/errors';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Vm } from '@n3x/core/model/vm/vm';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import { FORWARDED_HEADER } from '../../access/entrance.ts';
import { withDeadline } from '../../base/waiting.ts';
import type { ApiBackend } from '../calls/backend.ts';
import type { Call } from '../calls/call.ts';
import { forwardRequest } from '../calls/forward.ts';
import { sendBuildLog } from '../calls/shown-log.ts';
import { unknownObject } from '../calls/unknown-object.ts';
import { LEFT_LINGER_MS, whenVmLeaves } from '../calls/vm-leaving.ts';

/** The host that must answer a request for a VM. */
export type AnsweringHost =
  | { readonly type: 'here'; readonly hostId: number }
  | { readonly type: 'there'; readonly hostId: number; readonly hostName: string };

/**
 * Finds the host that answers for a VM. Throws `N3X_NOT_FOUND` while the VM has no host. Throws `N3X_CONFLICT` when
 * another host forwarded the request and the VM has moved since, because a request is never forwarded twice.
 */
export function answeringHostOf(
  state: ClusterState,
  vm: Vm,
  localId: number | null,
  forwarded: boolean,
): AnsweringHost {
  if (vm.assignment === null) {
    const why = vm.status.message === '' ? '' : ` (${vm.status.message})`;
    throw new N3xError('N3X_NOT_FOUND', `VM ${vm.name} has no log or console yet, because it has no host${why}`, {
      details: { kind: 'vm', name: vm.name, phase: vm.status.phase },
    });
  }
  const { hostId } = vm.assignment;
  if (hostId === localId) return { type: 'here', hostId };
  const hostName = state.host(hostId)?.name ?? `with id ${hostId}`;
  if (forwarded) {
    throw new N3xError('N3X_CONFLICT', `VM ${vm.name} has just moved to host ${hostName}: try again`, {
      details: { name: vm.name, host: hostName },
    });
  }
  return { type: 'there', hostId, hostName };
}

/**
 * Opens a stream to another host's API server. `role` is a clause that errors append to the host's name, to say what it
 * is needed for. Rejects with `N3X_UNREACHABLE` or `N3X_TIMEOUT`.
 */
export async function openTunnel(
  backend: ApiBackend,
  place: AnsweringHost & { type: 'there' },
  timeoutMs: number,
  role = ', which runs the VM',
): Promise<Duplex> {
  const what = `reaching host ${place.hostName}`;
  try {
    return await withDeadline(backend.tunnel(place.hostId), timeoutMs, what, (tunnel) => tunnel.destroy());
  } catch (cause) {
    if (cause instanceof N3xError && cause.code !== 'N3X_UNREACHABLE') throw cause;
    throw new N3xError('N3X_UNREACHABLE', `cannot reach host ${place.hostName}${role}`, {
      details: { host: place.hostName },
      cause,
    });
  }
}

/** `GET /v1/vms/:name/logs` */
export async function getVmLogs(call: Call<'getVmLogs'>): Promise<void> {
  const { backend, params, query, request, reply, timeoutMs } = call;
  if (query.kind === 'console') {
    const because =
      'The log has all that was typed and shown there. `n3xctl vm logs --build` reads the log of the build';
    call.caller.require({ action: 'vm.console', name: params.name, project: projectOf(params.name), because });
  }
  const state = call.stateNow();
  const vm = state.vm(params.name) ?? (await call.stateFor('linearizable')).vm(params.name);
  if (vm === undefined) throw unknownObject(state, 'vm', params.name);
  const place = answeringHostOf(state, vm, backend.local().hostId, request.raw.headers[FORWARDED_HEADER] !== undefined);
  const vmLeft = new AbortController();
  // A followed log ends when the VM leaves its host, because that host logs nothing more for it.
  const stopWatching = query.follow ? whenVmLeaves(backend, vm, place.hostId, () => vmLeft.abort()) : () => undefined;
  try {
    if (place.type === 'here') await sendLog(call, vm.name, vmLeft.signal);
    else {
      const tunnel = await openTunnel(backend, place, timeoutMs);
      cutAfterVmLeaves(tunnel, vmLeft.signal);
      await forwardRequest(tunnel, request, reply, timeoutMs, place.hostName);
    }
  } finally {
    stopWatching();
  }
}

/**
 * Destroys `tunnel` shortly after `left` signals that the VM has left its host. That host may be lost, and then never
 * ends the stream itself.
 */
export function cutAfterVmLeaves(tunnel: Duplex, left: AbortSignal): void {
  const cut = (): void => {
    const timer = setTimeout(() => tunnel.destroy(), LEFT_LINGER_MS);
    tunnel.once('close', () => clearTimeout(timer));
  };
  if (left.aborted) cut();
  else left.addEventListener('abort', cut, { once: true });
}

async function sendLog(call: Call<'getVmLogs'>, name: string, left: AbortSignal): Promise<void> {
  const { backend, query, reply, timeoutMs } = call;
  const options = { ...query, signal: AbortSignal.any([call.signal, left]) };
  const log = await withDeadline(backend.vmLog(name, options), timeoutMs, 'opening the log', (late) => late.destroy());
  reply.raw.writeHead(200, { 'content-type': 'text/plain; charset=utf-8', 'cache-control': 'no-store' });
  // A followed log may be silent for long. Send the headers now, so that the client knows that the stream is open.
  reply.raw.flushHeaders();
  await (query.kind === 'console' ? pipeline(log, reply.raw) : sendBuildLog(call, log, { kind: 'vm', name }));
}
