/**
 * Handlers that discover machines that boot from the network, and install them as hosts. A boot server does the work
 * with Nix. A discovered machine has a peer id (its identity on the network), and shows a short code on its screen.
 */

import { type Discovered, discoveredSchema } from '@n3x/core/api/netboot-routes';
import type { RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { firstFew } from '@n3x/core/base/first-few';
import { bootServers, installersOf, isDiscovering } from '@n3x/core/machine/netboot/images';
import { installBlocker } from '@n3x/core/machine/netboot/install';
import { clusterUse } from '@n3x/core/machine/secret/cluster-uses';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { bareMachineSchema } from '@n3x/core/model/host/hardware';
import type { Host } from '@n3x/core/model/host/host';
import { configurationsOf } from '@n3x/core/model/netboot/install';
import { knownValueNotes } from '@n3x/core/notes/cluster-secrets';
import { z } from 'zod';
import { FORWARDED_HEADER } from '../../access/entrance.ts';
import { DriverFailure } from '../../base/failure.ts';
import { withDeadline } from '../../base/waiting.ts';
import { serverAddresses } from '../../netboot/boot-script.ts';
import { type Call, nixContextOf } from '../calls/call.ts';
import { documentOf, firstAnswer } from '../calls/forward.ts';
import { forwardTo } from './on-host.ts';
import { openTunnel } from './vm-streams.ts';

type AnyCall = Pick<Call, 'backend' | 'request'>;

/** Time limit in ms for getting another boot server's list of machines. */
const LIST_LIMIT_MS = 5_000;

async function machinesOn({ backend, request }: AnyCall, { id, name }: Host): Promise<Discovered[]> {
  const tunnel = await openTunnel(backend, { type: 'there', hostId: id, hostName: name }, LIST_LIMIT_MS, '');
  try {
    const list = { method: 'GET', path: '/v1/discovery?consistency=stale', body: '' };
    const answer = firstAnswer(tunnel, request, LIST_LIMIT_MS, list).then(documentOf);
    return z
      .object({ machines: z.array(discoveredSchema) })
      .parse(await withDeadline(answer, LIST_LIMIT_MS, name, () => undefined)).machines;
  } finally {
    tunnel.destroy();
  }
}

/**
 * Returns the machines that the boot servers have discovered and that are not members yet, one per peer id. `silent`
 * has the ids of the boot servers that did not answer.
 */
async function allMachines(call: AnyCall, state: ClusterState): Promise<{ machines: Discovered[]; silent: number[] }> {
  const silent: number[] = [];
  const isForwarded = call.request.raw.headers[FORWARDED_HEADER] !== undefined;
  const others = bootServers(state).filter(
    ({ id, reachable }) => !isForwarded && reachable && id !== call.backend.local().hostId,
  );
  const remoteLists = others.map((host) =>
    machinesOn(call, host).catch(() => {
      silent.push(host.id);
      return [];
    }),
  );
  const all = [...(await Promise.all(remoteLists)).flat(), ...(call.backend.netboot?.machines() ?? [])];
  const nonMembers = all.filter(({ peerId }) => state.hostByPeer(peerId) === undefined);
  return { machines: [...new Map(nonMembers.map((one) => [one.peerId, one])).values()], silent };
}

/**
 * Finds the one machine with this peer id, code or MAC. Codes and MACs tolerate case, separators and look-alike
 * characters. Throws `N3X_NOT_FOUND` for none or several.
 */
function findMachine(machines: readonly Discovered[], text: string): Discovered {
  const normalise = (word: string) =>
    word.toUpperCase().replace(/[-:]/g, '').replace(/[IL]/g, '1').replaceAll('O', '0');
  const found = machines.filter(
    (one) => one.peerId === text || [one.code, ...one.macs].map(normalise).includes(normalise(text)),
  );
  const [only, second] = found;
  if (only !== undefined && second === undefined) return only;
  // The error lists the matches, or all machines if none matches. If the first two matches share a code, it lists their
  // peer ids instead.
  const names = (only ? found : machines).map(
    ({ code, peerId, address }) => `${second?.code === only?.code && only ? peerId : code} at ${address}`,
  );
  const message = only
    ? `several machines identify as ${text}: name the one on the machine's screen, or wait a minute if it has restarted. They are ${firstFew(names, 8)}`
    : `no machine is discovered as ${text}: ${names.length > 0 ? `the list has ${firstFew(names, 8)}` : 'switch it on after `n3xctl host discover`, and wait for its code'}`;
  throw new N3xError('N3X_NOT_FOUND', message);
}

/** Returns the boot server with this name, or else any reachable boot server. Throws if there is none. */
function serverFor(state: ClusterState, name: string): Host {
  const all = bootServers(state);
  const server = all.find((one) => one.name === name) ?? all.find(({ reachable }) => reachable);
  if (server !== undefined) return server;
  if (all.length > 0)
    throw new N3xError(
      'N3X_UNREACHABLE',
      `no boot server is reachable: bring back ${all.map((one) => one.name).join(' or ')}`,
    );
  throw new N3xError(
    'N3X_REFUSED',
    'the cluster has no boot server: turn on services.n3x.netboot on a host whose role is not agent',
  );
}

/** Returns the flake that the request names, or else that of an earlier discovery. Throws if there is neither. */
function flakeFor(state: ClusterState, named: string | undefined): string {
  const flake = named ?? installersOf(state)[0]?.discovery?.flake;
  if (flake === undefined)
    throw new N3xError('N3X_INVALID', 'name the flake with the configurations of your hosts: add --flake');
  return flake;
}

/** Throws a failure of Nix as an API error, and any other error unchanged. */
function throwNixError(cause: unknown): never {
  if (!(cause instanceof DriverFailure)) throw cause;
  const { reason, message } = cause;
  throw new N3xError(reason === 'AttributeMissing' ? 'N3X_NOT_FOUND' : 'N3X_DRIVER', message, { details: { reason } });
}

/** `GET /v1/discovery` */
async function getDiscovery(call: Call<'getDiscovery'>): Promise<RouteResult<'getDiscovery'>> {
  const state = await call.stateFor(call.query.consistency);
  const { machines, silent } = await allMachines(call, state);
  const installs = [...state.table('install').all()].filter(({ name }) => call.caller.sees('install', name));
  return {
    index: state.index,
    stale: call.query.consistency === 'stale',
    machines,
    installs: installs.map((one) => ({
      ...one,
      waitsFor: state.host(one.hostId)?.reachable
        ? (installBlocker(state, one) ?? '')
        : 'its boot server is unreachable',
    })),
    installers: installersOf(state).map((one) => ({ ...one, isOpen: isDiscovering(one, Date.now()) })),
    servers: bootServers(state).map((host) => ({
      id: host.id,
      name: host.name,
      addresses: serverAddresses(host),
      reachable: host.reachable && !silent.includes(host.id),
    })),
  };
}

/** `POST /v1/discovery` */
async function startDiscovery(call: Call<'startDiscovery'>): Promise<RouteResult<'startDiscovery'>> {
  const state = await call.stateFor('linearizable');
  const { netboot } = call.backend;
  const self = call.backend.local().name;
  const server = serverFor(state, self);
  const flake = flakeFor(state, call.body.flake);
  if (server.name !== self || netboot === undefined)
    return (await forwardTo(call, server)) as RouteResult<'startDiscovery'>;
  const { flake: locked, name } = await netboot.builds
    .lock(flake, [call.body.installer], nixContextOf(call))
    .catch(throwNixError);
  return await call.change({
    type: 'discoveryStart',
    name,
    flake,
    locked,
    forMs: call.body.forMs,
  });
}

/** `DELETE /v1/discovery` */
function stopDiscovery(call: Call<'stopDiscovery'>): Promise<RouteResult<'stopDiscovery'>> {
  return call.change({ type: 'discoveryStop' });
}

/** `PUT /v1/installs/:name` */
async function acceptMachine(call: Call<'acceptMachine'>): Promise<RouteResult<'acceptMachine'>> {
  const state = await call.stateFor('linearizable');
  const { netboot } = call.backend;
  const self = call.backend.local().name;
  const { name } = call.params;
  const { body } = call;
  // Throws early if netboot is not possible, or no boot server is reachable.
  serverFor(state, self);
  const machine = findMachine((await allMachines(call, state)).machines, body.machine);
  const server = serverFor(state, machine.server);
  if (server.name !== self || netboot === undefined)
    return (await forwardTo(call, server)) as RouteResult<'acceptMachine'>;
  const newlyUsed = Object.values(body.files).filter((secret) => clusterUse(state, secret) === undefined);
  call.requireConsent(newlyUsed.flatMap((secret) => knownValueNotes(state, secret)));
  const locked = await netboot.builds
    .lock(flakeFor(state, body.flake), configurationsOf(name, body.class), nixContextOf(call))
    .catch(throwNixError);
  const layout = await netboot.builds.layout(locked, nixContextOf(call)).catch(throwNixError);
  const { changed, index } = await call.command({
    type: 'installAccept',
    ...body,
    name,
    peerId: machine.peerId,
    hostId: server.id,
    flake: locked.flake,
    layout,
    machine: bareMachineSchema.strip().parse(machine),
  });
  return { changed, index, machine };
}

/** `DELETE /v1/installs/:name` */
async function rejectMachine(call: Call<'rejectMachine'>): Promise<RouteResult<'rejectMachine'>> {
  const { changed, index, values } = await call.command({ type: 'installCancel', ...call.params });
  return { changed, index, hasWritten: values?.['hasWritten'] === 1 };
}

/** Handlers for new machines, by operation id. */
export const NETBOOT_HANDLERS = { getDiscovery, startDiscovery, stopDiscovery, acceptMachine, rejectMachine };
