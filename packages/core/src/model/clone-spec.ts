/** The spec of a clone: its source's spec, without everything that only one VM can have. */

import { chosenMacs, type InlineSource, type VmSpec } from './vm.ts';
import { wantedAddresses } from './vm-address.ts';
import { SET_LABEL } from './vm-set.ts';

/** The spec of a VM that n3x describes. */
export type InlineSpec = VmSpec & { readonly source: InlineSource };

/** One kind of setting. It returns the spec without them, and a few words for each setting that it has found. */
type Exclusive = (spec: InlineSpec) => readonly [rest: InlineSpec, leftOut: readonly (string | undefined)[]];

function withSource(spec: InlineSpec, changes: Partial<InlineSource>): InlineSpec {
  return { ...spec, source: { ...spec.source, ...changes } };
}

const macs: Exclusive = (spec) => [
  withSource(spec, { interfaces: spec.source.interfaces.map(({ mac: _, ...one }) => one) }),
  chosenMacs(spec.source).map((mac) => `the MAC ${mac}`),
];

const addresses: Exclusive = (spec) => {
  const interfaces = spec.source.interfaces.map((one) => {
    if (one.type === 'user') return one;
    const { ipv4: _4, ipv6: _6, ...rest } = one;
    return rest;
  });
  const fixed = wantedAddresses(spec).flatMap(({ ipv4, ipv6 }) => [ipv4, ipv6]);
  return [withSource(spec, { interfaces }), fixed.map((address) => address && `the address ${address}`)];
};

/** In the mode `passthru`, a guest has a link of the host to itself. */
const links: Exclusive = (spec) => {
  const { interfaces } = spec.source;
  const own = interfaces.map((one) => (one.type === 'macvtap' && one.mode === 'passthru' ? one.link : undefined));
  return [
    withSource(spec, { interfaces: interfaces.filter((_, at) => own[at] === undefined) }),
    own.map((link) => link && `the link ${link}`),
  ];
};

const ports: Exclusive = (spec) => [
  withSource(spec, { forwards: spec.source.forwards.map(({ protocol, guestPort }) => ({ protocol, guestPort })) }),
  spec.source.forwards.flatMap(({ hostPort, clusterPort }) => [
    hostPort === undefined ? undefined : `the host port ${hostPort}`,
    clusterPort === undefined ? undefined : `port ${clusterPort} of the cluster's address`,
  ]),
];

/** Shared folders stay, because they can have many users. */
const devices: Exclusive = (spec) => {
  const { devices: names = [], ...source } = spec.source;
  return [{ ...spec, source }, names.map((name) => `the device ${name}`)];
};

const uuid: Exclusive = (spec) => {
  if (spec.source.boot?.uuid === undefined) return [spec, []];
  const { uuid: own, ...boot } = spec.source.boot;
  return [withSource(spec, { boot }), [`the uuid ${own}`]];
};

const set: Exclusive = (spec) => {
  const { [SET_LABEL]: name, ...labels } = spec.labels;
  return [{ ...spec, labels }, [name && `the place in the set ${name}`]];
};

/** A new setting that two VMs cannot share needs an entry here. */
const EXCLUSIVES: readonly Exclusive[] = [macs, addresses, links, ports, devices, uuid, set];

/** The spec for a clone, and what it lacks. It names no existing volume. */
export function clonedSpec(of: InlineSpec): { readonly spec: InlineSpec; readonly leftOut: readonly string[] } {
  let spec = withSource(of, { volumes: of.source.volumes.map(({ from: _, ...one }) => one) });
  const leftOut: string[] = [];
  for (const without of EXCLUSIVES) {
    const [rest, found] = without(spec);
    spec = rest;
    leftOut.push(...found.filter((one) => one !== undefined));
  }
  return { spec, leftOut };
}

/** What a copy of the volumes means for the identity inside the guest. */
export function guestNotes(name: string, { boot, volumes }: InlineSource): string[] {
  if (boot === undefined) {
    const etc = volumes.find(({ mountPoint = '' }) => /^\/(?:etc(?:\/ssh)?\/?)?$/.test(mountPoint));
    return etc
      ? [`volume ${etc.name} may have the ssh host keys of ${name}: delete them in the clone, and restart it`]
      : [];
  }
  const kept = `keeps the host name, machine id and ssh host keys of ${name}: change them there`;
  const again = boot.userData === undefined ? '' : ', and runs its user-data again';
  return [
    boot.cloudInit
      ? `cloud-init gives the guest a new identity${again}. A guest without it ${kept}`
      : `the guest ${kept}`,
    ...(boot.tpm ? [`its TPM has the keys of ${name}, so that encrypted disks can open`] : []),
  ];
}
