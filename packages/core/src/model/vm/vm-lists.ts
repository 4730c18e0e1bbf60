/** The lists in a VM's spec that a flag replaces as a whole. It loads no schema, so n3xctl and the web UI can use it. */
import { keysText } from '../user/ssh-key.ts';
import type { VmSpec } from './vm.ts';
import type { InlineSource, Interface } from './vm-source.ts';

/** One list in a VM's spec. */
export interface VmList {
  /** Its flag, without the dashes. */
  readonly flag: string;
  /** The word for its items. */
  readonly noun: string;
  /** A short name for each item, in their order. An item keeps its name when its details change. */
  readonly names: (spec: VmSpec) => readonly string[];
  /** Set if its flag drops an item only with consent, because the guest's data or safety may depend on that item. */
  readonly dropping?: 'ListReplaced' | 'DevicesReplaced';
}

/** Makes a `names` function that reads the inline source of a spec. A flake source has no items. */
function fromInlineSource(names: (source: InlineSource) => readonly string[] | undefined): VmList['names'] {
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

/** All such lists. Volumes and CD-ROMs are not among them, because they have their own commands and rules. */
export const VM_LISTS: readonly VmList[] = [
  { flag: 'label', noun: 'labels', names: ({ labels }) => Object.keys(labels) },
  {
    flag: 'forward',
    noun: 'ports',
    names: fromInlineSource(({ forwards }) =>
      forwards.map((one) => `${one.guestPort}${one.protocol === 'udp' ? '/udp' : ''}`),
    ),
  },
  { flag: 'net', noun: 'networks', names: fromInlineSource(({ interfaces }) => interfaces.map(interfaceName)) },
  {
    flag: 'ssh-key',
    noun: 'ssh keys',
    names: fromInlineSource(({ sshKeys }) => sshKeys?.map((key) => keysText([key]))),
  },
  { flag: 'secret', noun: 'secrets', dropping: 'ListReplaced', names: ({ secrets = [] }) => secrets },
  { flag: 'after', noun: 'predecessors', names: ({ after = [] }) => after },
  { flag: 'device', noun: 'devices', dropping: 'DevicesReplaced', names: fromInlineSource(({ devices }) => devices) },
  {
    flag: 'share',
    noun: 'shares',
    dropping: 'DevicesReplaced',
    names: fromInlineSource(({ shares }) => shares?.map(({ name }) => name)),
  },
  {
    flag: 'module',
    noun: 'modules',
    dropping: 'ListReplaced',
    names: fromInlineSource(({ modules }) => modules.map((one) => (one.kind === 'flake' ? one.attribute : one.name))),
  },
  { flag: 'require', noun: 'required labels', names: ({ placement }) => Object.keys(placement.requireLabels) },
  { flag: 'feature', noun: 'required features', names: ({ placement }) => placement.features ?? [] },
  { flag: 'near', noun: 'affinities', names: ({ placement }) => placement.near ?? [] },
  { flag: 'apart', noun: 'anti-affinities', dropping: 'ListReplaced', names: ({ placement }) => placement.apart ?? [] },
  { flag: 'at-most', noun: 'limits', dropping: 'ListReplaced', names: ({ placement }) => labelsIn(placement.limits) },
  { flag: 'prefer', noun: 'preferences', names: ({ placement }) => labelsIn(placement.prefer) },
  { flag: 'spread', noun: 'preferences', names: ({ placement }) => labelsIn(placement.spread) },
  { flag: 'pack', noun: 'preferences', names: ({ placement }) => labelsIn(placement.pack) },
];
