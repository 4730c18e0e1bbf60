/**
 * Handlers for networks, link profiles and traffic shaping. A link profile describes a slow or lossy link, which
 * shaping imitates.
 */

import { NETWORK_LIST_MAX } from '@n3x/core/api/network-schemas';
import type { RouteResult } from '@n3x/core/api/routes';
import type { Command } from '@n3x/core/machine/command';
import { unmatchedSelector } from '@n3x/core/machine/network/rules';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { builtInParams, SHAPES } from '@n3x/core/model/host/link-profile';
import { addressTexts } from '@n3x/core/model/network/allocated-texts';
import { FAMILIES } from '@n3x/core/model/network/ip';
import type { Network } from '@n3x/core/model/network/network';
import { noteFields } from '@n3x/core/model/note';
import { notesOn } from '@n3x/core/notes/notes';
import { networkView } from '../../views/views.ts';
import type { Call } from '../calls/call.ts';
import { changedVm } from '../calls/change.ts';
import { knownObject } from '../calls/unknown-object.ts';
import { assertMtuFits, assertNetworkFits } from './network-fit.ts';

/** `GET /v1/networks` */
function listNetworks(call: Call<'listNetworks'>): Promise<RouteResult<'listNetworks'>> {
  return call.list(call.query, (state) =>
    [...state.table('network').all()].map((network) => networkView(state, network)),
  );
}

/** Lists the VMs that have current or former addresses on a network, up to `NETWORK_LIST_MAX`. */
function usersOf(state: ClusterState, name: string): RouteResult<'getNetwork'>['users'] {
  const users: RouteResult<'getNetwork'>['users'] = [];
  for (const vm of state.vms()) {
    if (users.length === NETWORK_LIST_MAX) break;
    const own = vm.allocation.addresses?.filter(({ network }) => network === name) ?? [];
    const former = (vm.formerAddresses ?? []).flatMap(({ network, address }) => (network === name ? address : []));
    if (own.length + former.length > 0) users.push({ vm: vm.name, addresses: [...addressTexts(vm, own), ...former] });
  }
  return users;
}

/**
 * Lists the released addresses of a network, oldest first. Releases are numbered, and those up to number `freed` are
 * past their hold.
 */
function releasedAddressesOf(
  state: ClusterState,
  { name, freed }: Network,
): RouteResult<'getNetwork'>['releasedAddresses'] {
  const all = FAMILIES.flatMap((family) => [...state.addresses.oldestFirst(name, family)]);
  return all
    .sort((a, b) => a.sequence - b.sequence)
    .slice(0, NETWORK_LIST_MAX)
    .map(({ address, vm, releasedAtMs, sequence }) => ({ address, vm, releasedAtMs, held: sequence > freed }));
}

/** `GET /v1/networks/:name` */
async function getNetwork(call: Call<'getNetwork'>): Promise<RouteResult<'getNetwork'>> {
  const state = await call.stateFor(call.query.consistency);
  const network = knownObject(state, 'network', call.params.name);
  // The positions of the rules whose `from` or `to` matches no VM.
  const unmatchedRules = network.spec.rules?.flatMap((rule, at) =>
    unmatchedSelector(state, network.name, rule) ? [at] : [],
  );
  return {
    ...networkView(state, network),
    ...(unmatchedRules === undefined ? {} : { unmatchedRules }),
    users: usersOf(state, network.name),
    releasedAddresses: releasedAddressesOf(state, network),
  };
}

/** `POST /v1/networks` */
async function createNetwork(call: Call<'createNetwork'>): Promise<RouteResult<'createNetwork'>> {
  const { name, spec } = call.body;
  await assertNetworkFits(call, call.body);
  return await changeNetwork(call, name, { type: 'networkCreate', name, spec });
}

/** `POST /v1/networks/:name/settings` */
async function setNetwork(call: Call<'setNetwork'>): Promise<RouteResult<'setNetwork'>> {
  const { name } = call.params;
  const { mtu } = call.body;
  if (mtu && call.stateNow().table('network').get(name)?.spec.link?.vxlan !== undefined)
    await assertMtuFits(call, name, mtu);
  return await changeNetwork(call, name, { type: 'networkSet', name, changes: call.body });
}

/** `DELETE /v1/networks/:name` */
function deleteNetwork(call: Call<'deleteNetwork'>): Promise<RouteResult<'deleteNetwork'>> {
  return call.change({ type: 'networkDelete', name: call.params.name });
}

/** `POST /v1/vms/:name/shape` */
async function shapeVm(call: Call<'shapeVm'>): Promise<RouteResult<'shapeVm'>> {
  const { name } = call.params;
  const result = await call.command({ type: 'vmShape', name, shape: call.body.shape });
  return await changedVm(call, name, result);
}

/** `GET /v1/link-profiles` */
async function listLinkProfiles(call: Call<'listLinkProfiles'>): Promise<RouteResult<'listLinkProfiles'>> {
  const { cluster, index } = await call.stateFor(call.query.consistency);
  const items = [
    ...SHAPES.map((name) => ({ name, links: builtInParams(name) })),
    ...(cluster?.linkProfiles ?? []).map(({ name, links }) => ({ name, links })),
  ];
  return { items, index, stale: call.query.consistency === 'stale' };
}

/** `POST /v1/link-profiles` */
function createLinkProfile(call: Call<'createLinkProfile'>): Promise<RouteResult<'createLinkProfile'>> {
  return call.change({ type: 'linkProfileCreate', ...call.body });
}

/** `DELETE /v1/link-profiles/:name` */
function deleteLinkProfile(call: Call<'deleteLinkProfile'>): Promise<RouteResult<'deleteLinkProfile'>> {
  return call.change({ type: 'linkProfileDelete', name: call.params.name });
}

/** `POST /v1/hosts/:name/shape` */
function shapeHost(call: Call<'shapeHost'>): Promise<RouteResult<'shapeHost'>> {
  return call.change({ type: 'hostShape', name: call.params.name, ...call.body });
}

/** Proposes a command, and answers with the network after it. */
async function changeNetwork(
  call: Call<'createNetwork'> | Call<'setNetwork'>,
  name: string,
  command: Command,
): Promise<RouteResult<'setNetwork'>> {
  const before = call.stateNow().table('network').get(name);
  const { changed, index } = await call.command(command);
  const state = await call.stateAt(index);
  const network = knownObject(state, 'network', name);
  return { network: networkView(state, network), changed, index, ...noteFields(notesOn(state, before, network)) };
}

/** Handlers for networks, by operation id. */
export const NETWORK_HANDLERS = {
  listNetworks,
  createNetwork,
  getNetwork,
  setNetwork,
  deleteNetwork,
  listLinkProfiles,
  createLinkProfile,
  deleteLinkProfile,
  shapeHost,
  shapeVm,
};
