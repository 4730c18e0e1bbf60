/**
 * Handlers for a host's NixOS system: its generations (installed versions), their differences, and its drift from what
 * it should run. Only the host itself can answer these requests.
 */
import type { RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { driftOf, lastFlake } from '../../views/drift.ts';
import { type Call, nixContextOf } from '../calls/call.ts';
import { forwardTo, remoteHost } from './on-host.ts';

/** `GET /v1/hosts/:name/generations` */
async function listGenerations(call: Call<'listGenerations'>): Promise<RouteResult<'listGenerations'>> {
  const { name } = call.params;
  const other = await remoteHost(call, name);
  if (other !== undefined) return (await forwardTo(call, other)) as RouteResult<'listGenerations'>;
  return { host: name, ...(await call.backend.systems.generations()) };
}

/** Returns what a request compares: generations, or a flake. Throws `N3X_INVALID` if it names neither, or both. */
function comparisonOf({ query, params }: Call<'compareSystems'>, flake: string | undefined) {
  const { from, to } = query;
  if (query.flake !== undefined && (from !== undefined || to !== undefined)) {
    throw new N3xError('N3X_INVALID', 'compare with a flake or with generations, not with both');
  }
  if (from !== undefined) return to === undefined ? { from } : { from, to };
  if (to !== undefined) throw new N3xError('N3X_INVALID', 'from: name the generation to compare with');
  if (flake !== undefined) return { flake };
  throw new N3xError(
    'N3X_INVALID',
    `no rollout with a flake has included host ${params.name}: name the flake to compare with (--flake)`,
  );
}

/** `GET /v1/hosts/:name/differences` */
async function compareSystems(call: Call<'compareSystems'>): Promise<RouteResult<'compareSystems'>> {
  const { name } = call.params;
  const other = await remoteHost(call, name);
  const flake = call.query.flake ?? lastFlake(call.stateNow(), name);
  const comparison = comparisonOf(call, flake);
  if (other !== undefined) return (await forwardTo(call, other)) as RouteResult<'compareSystems'>;
  const {
    from,
    to,
    flake: locked,
    reboot,
    systemd,
    units,
    packages,
  } = await call.backend.systems.compare(comparison, nixContextOf(call));
  return {
    host: name,
    from,
    to,
    reboot: [...reboot],
    units: [...units],
    packages: systemd === '' ? [...packages] : [systemd, ...packages],
    ...(locked === undefined ? {} : { flake: locked }),
  };
}

/** `GET /v1/hosts/:name/drift` */
async function getHostDrift(call: Call<'getHostDrift'>): Promise<RouteResult<'getHostDrift'>> {
  const { name } = call.params;
  const other = await remoteHost(call, name);
  if (other !== undefined) return (await forwardTo(call, other)) as RouteResult<'getHostDrift'>;
  const flake = call.query.flake ?? lastFlake(call.stateNow(), name);
  return driftOf(call.stateNow(), name, await call.backend.systems.facts(flake, nixContextOf(call)));
}

/** Handlers for the systems of hosts, by operation id. */
export const HOST_SYSTEM_HANDLERS = { listGenerations, compareSystems, getHostDrift };
