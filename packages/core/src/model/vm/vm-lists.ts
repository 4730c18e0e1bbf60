/** The lists in a VM's spec that a flag replaces as a whole. It loads no schema, so n3xctl and the web UI can use it. */
import { keysText } from '../user/ssh-key.ts';
import type { VmSpec } from './vm.ts';
import type { InlineSource, Interface } from './vm-source.ts';

export interface VmList {
  /** Its flag, without the dashes. */
  readonly flag: string;
  /** The word for its items. */
  readonly noun: string;
  /** A short name for each item, in their order. An item keeps its name when its details change. */
  readonly names: (spec: VmSpec) => readonly string[];
}

function ofGuest(names: (source: InlineSource) => readonly string[] | undefined): VmList['names'] {
  return ({ source }) => (source.kind === 'inline' ? (names(source) ?? []) : []);
}

function interfaceName(one: Interface): string {
  if (one.type === 'bridge') return `bridge:${one.bridge}`;
  if (one.type === 'macvtap') return `macvtap:${one.link}`;
  return (one.type === 'tap' && one.network) || one.type;
}

function labelsIn(rules: readonly { readonly label: string }[] = []): string[] {
  return rules.map(({ label }) => label);
}

/** All of them. Volumes and CD-ROMs have their own verbs and rules. */
export const VM_LISTS: readonly VmList[] = [
  { flag: 'label', noun: 'labels', names: ({ labels }) => Object.keys(labels) },
  {
    flag: 'forward',
    noun: 'ports',
    names: ofGuest(({ forwards }) => forwards.map((one) => `${one.guestPort}${one.protocol === 'udp' ? '/udp' : ''}`)),
  },
  { flag: 'net', noun: 'networks', names: ofGuest(({ interfaces }) => interfaces.map(interfaceName)) },
  { flag: 'ssh-key', noun: 'ssh keys', names: ofGuest(({ sshKeys }) => sshKeys?.map((key) => keysText([key]))) },
  { flag: 'secret', noun: 'secrets', names: ({ secrets = [] }) => secrets },
  { flag: 'after', noun: 'predecessors', names: ({ after = [] }) => after },
  { flag: 'device', noun: 'devices', names: ofGuest(({ devices }) => devices) },
  { flag: 'share', noun: 'shares', names: ofGuest(({ shares }) => shares?.map(({ name }) => name)) },
  {
    flag: 'module',
    noun: 'modules',
    names: ofGuest(({ modules }) => modules.map((one) => (one.kind === 'flake' ? one.attribute : one.name))),
  },
  { flag: 'require', noun: 'required labels', names: ({ placement }) => Object.keys(placement.requireLabels) },
  { flag: 'feature', noun: 'required features', names: ({ placement }) => placement.features ?? [] },
  { flag: 'near', noun: 'affinities', names: ({ placement }) => placement.near ?? [] },
  { flag: 'apart', noun: 'anti-affinities', names: ({ placement }) => placement.apart ?? [] },
  { flag: 'at-most', noun: 'limits', names: ({ placement }) => labelsIn(placement.limits) },
  { flag: 'prefer', noun: 'preferences', names: ({ placement }) => labelsIn(placement.prefer) },
  { flag: 'spread', noun: 'preferences', names: ({ placement }) => labelsIn(placement.spread) },
  { flag: 'pack', noun: 'preferences', names: ({ placement }) => labelsIn(placement.pack) },
];
