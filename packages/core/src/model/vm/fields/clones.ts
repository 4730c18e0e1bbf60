/** Takes the settings that two VMs cannot share out of the fields of a clone. */
import { SET_LABEL } from '../../set/vm-set.ts';
import type { Forward, Interface, Volume } from '../vm-source.ts';
import type { Cloned } from './field.ts';

/** A clone gets copies, so it names no existing volume. */
export function clonedVolumes(volumes: Volume[]): Cloned<Volume[]> {
  return { value: volumes.map(({ from: _, ...one }) => one), leftOut: [] };
}

/** Returns the host link that an interface uses exclusively, which a macvtap in the mode `passthru` does. */
function exclusiveLink(one: Interface): string | undefined {
  return one.type === 'macvtap' && one.mode === 'passthru' ? one.link : undefined;
}

function fixedAddresses(one: Interface): string[] {
  return one.type === 'user' ? [] : [one.ipv4, one.ipv6].filter((address) => address !== undefined);
}

function withoutAddresses({ mac: _, ...one }: Interface): Interface {
  if (one.type === 'user') return one;
  const { ipv4: _4, ipv6: _6, ...rest } = one;
  return rest;
}

/**
 * Returns a clone's interfaces: without fixed MACs and addresses, and without interfaces that use a host link
 * exclusively.
 */
export function clonedInterfaces(interfaces: Interface[]): Cloned<Interface[]> {
  return {
    value: interfaces.filter((one) => exclusiveLink(one) === undefined).map(withoutAddresses),
    leftOut: [
      ...interfaces.flatMap(({ mac }) => mac ?? []).map((mac) => `the MAC ${mac}`),
      ...interfaces.flatMap(fixedAddresses).map((address) => `the address ${address}`),
      ...interfaces.flatMap((one) => exclusiveLink(one) ?? []).map((link) => `the link ${link}`),
    ],
  };
}

/**
 * Returns a clone's port forwards, without fixed host ports and cluster ports. The cluster chooses other host ports.
 */
export function clonedForwards(forwards: Forward[]): Cloned<Forward[]> {
  const leftOut: string[] = [];
  for (const { hostPort, clusterPort } of forwards) {
    if (hostPort !== undefined) leftOut.push(`the host port ${hostPort}`);
    if (clusterPort !== undefined) leftOut.push(`port ${clusterPort} of the cluster's virtual IP`);
  }
  return { value: forwards.map(({ protocol, guestPort }) => ({ protocol, guestPort })), leftOut };
}

/** Returns a clone's labels, without the set label: the clone of a member belongs to no set. */
export function clonedLabels({ [SET_LABEL]: set, ...value }: Record<string, string>): Cloned<Record<string, string>> {
  return { value, leftOut: set === undefined ? [] : [`the membership in the set ${set}`] };
}

/**
 * Makes the clone rule for a field that a clone does not get at all. Each value is reported as left out, with `noun`
 * before it.
 */
export function leftOutAs(noun: string): (value: string | string[] | undefined) => Cloned<undefined> {
  return (value = []) => ({ value: undefined, leftOut: [value].flat().map((one) => `${noun} ${one}`) });
}
