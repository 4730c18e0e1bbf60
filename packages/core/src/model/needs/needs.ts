/**
 * The one list of what a guest needs of a host besides room and its data. Each host checks it, and reports what it lacks.
 * Placement, standby hosts, drains and forecasts all decide by those reports. A device is no need: it keeps its VM on its host.
 */

import type { Host } from '../host/host.ts';
import { contains, parseRange, parseSubnet } from '../network/ip.ts';
import { isConnected } from '../network/vm-address.ts';
import { parseAttribute } from '../vm/flake-attribute.ts';
import { isInStore } from '../vm/flake-refs.ts';
import type { EvaluatedTap } from '../vm/revision.ts';
import { isPrebuilt, type Vm } from '../vm/vm.ts';
import { isOnDisk } from '../volume/data-place.ts';
import { isInput } from '../volume/place-role.ts';
import { isOnSharedStorage } from '../volume/vm-data.ts';
import type { Attachment, Lack, Override } from './setup.ts';

/** systemd makes these paths for a unit with `LoadCredential`, while it runs. */
export const UNIT_CREDENTIALS = '/run/credentials/';

/** One need. A folder that `isFilled` has files on the guest's present host, so an empty one would not do. */
export type Need =
  | { readonly type: 'credential' | 'share' | 'image'; readonly path: string; readonly isFilled?: boolean }
  | { readonly type: 'override'; readonly override: Override }
  | { readonly type: 'network'; readonly attachment: Attachment };

/** The taps of a guest that its host's configuration connects, and not a network of n3x. */
export function ownTaps({ spec, status, allocation, isolated }: Vm): readonly EvaluatedTap[] {
  if (spec.source.kind !== 'flake' || isolated === true) return [];
  const isOnNetwork = (at: number) => allocation.addresses?.some((one) => one.position === at && isConnected(one));
  return status.evaluated?.taps?.filter((_, at) => !isOnNetwork(at)) ?? [];
}

/** The links of the host that a guest's configuration names. */
export function parentLinks({ status, isolated }: Vm): string[] {
  return isolated === true ? [] : [...new Set(status.evaluated?.guest?.links?.map(({ link }) => link))];
}

/** The recorded attachments that the guest's present build still has. */
export function attachmentsOf(vm: Vm): Attachment[] {
  const taps = ownTaps(vm).map(({ name }) => name);
  const parents = parentLinks(vm);
  return vm.setup?.attachments.filter(({ type, link }) => (type === 'parent' ? parents : taps).includes(link)) ?? [];
}

export function hostNeeds(vm: Vm): Need[] {
  const { places = [], guest } = vm.status.evaluated ?? {};
  const overrides = vm.setup?.overrides ?? [];
  const credentials = [
    ...(guest?.credentials ?? []).map(({ path }) => path),
    ...overrides.flatMap(({ credential }) => credential?.slice(credential.indexOf(':') + 1) ?? []),
  ].filter((path) => path.startsWith('/') && !isInStore(path) && !path.startsWith(UNIT_CREDENTIALS));
  const inputs = places.filter(
    (place) => isOnDisk(place) && place.path.startsWith('/') && (isInput(place) || isOnSharedStorage(vm.spec, place)),
  );
  return [
    ...attachmentsOf(vm).map((attachment): Need => ({ type: 'network', attachment })),
    ...[...new Set(credentials)].map((path): Need => ({ type: 'credential', path })),
    ...inputs.map(({ type, path, isOccupied }): Need => {
      return { type: type === 'share' ? 'share' : 'image', path, isFilled: isOccupied === true };
    }),
    ...overrides.map((override): Need => ({ type: 'override', override })),
  ];
}

/** Whether a host's own configuration looks after the guest. A guest whose block has moved to a host gets it as its origin. */
export function isOrigin({ setup, spec: { source } }: Vm, { id, name }: Pick<Host, 'id' | 'name'>): boolean {
  if (setup === undefined || setup.hostId === id) return true;
  return source.kind === 'flake' && isPrebuilt(source) && parseAttribute(source.attribute).configuration === name;
}

/** What a host has reported to lack for a VM. */
export function lacksOn({ unmetNeeds }: Host, { uid }: Vm): readonly Lack[] | undefined {
  return unmetNeeds?.vms.find((one) => one.uid === uid)?.lacks;
}

/** Whether only the origin has this network, so that n3x must carry it to the guest. */
export function isCarriedNetwork({ type }: Attachment): boolean {
  return type === 'private' || type === 'routed';
}

/** The guest's addresses behind an attachment, as far as they are known. */
export function guestAddresses({ status }: Vm, { addresses, routes = [], leased }: Attachment): string[] {
  const subnets = [...addresses, ...routes].flatMap((text) => parseSubnet(text) ?? []);
  const isBehind = (text: string) => {
    const range = parseRange(text);
    return range !== undefined && subnets.some((subnet) => contains(subnet, range));
  };
  const routed = routes.flatMap((route) => /^([\d.]+)\/32$/.exec(route)?.[1] ?? []);
  const all = [...(status.evaluated?.guest?.addresses ?? []), ...routed, ...(leased === undefined ? [] : [leased])];
  return [...new Set(all)].filter((one) => isBehind(one) && !addresses.some((own) => own.startsWith(`${one}/`)));
}
