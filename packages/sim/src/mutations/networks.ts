/** Planted bugs of networks: in the log's assignments, in the leader's counting, and in reading data back. */
import type { Mutation } from './mutation.ts';

/** Workload, and a budget of seeds. */
const COMMON = { budget: 40, workload: 'networks' } as const;
/** Guests must run for some seconds on a host with a quorum. */
const REACH = { ...COMMON, profile: 'default', durationMs: 30_000 } as const;

/** The planted bugs of networks. */
export const NETWORK_MUTATIONS: readonly Mutation[] = [
  {
    ...{ name: 'cluster-port-freed-early', summary: 'a VM that is being deleted no longer holds its port', ...REACH },
    rewrites: [
      {
        file: 'machine/network/cluster-ports',
        find: 'if (holder.name === name)',
        replace: 'if (holder.name === name || state.vm(holder.name)?.deleting)',
      },
    ],
  },
  {
    ...{ name: 'bridge-taken-for-granted', summary: 'a host without the bridge gets VMs of its network', ...REACH },
    rewrites: [{ file: 'machine/placement/fit', find: 'bridgeProblem(bridges ?? [], bridge)', replace: 'undefined' }],
  },
  {
    ...{ name: 'claim-taken-for-lease', summary: 'a host believes the address that a guest claims', ...REACH },
    rewrites: [{ file: 'host/networks/address-reports', find: '[found?.leased, ', replace: '[found?.claimed[0], ' }],
  },
  {
    ...{ name: 'rules-of-own-guests', summary: 'the rules of a host know only its own guests', ...REACH },
    rewrites: [
      {
        file: 'host/networks/host-networks',
        find: 'allowedBy(network, all, rules)',
        replace: 'allowedBy(network, all.filter(({ vm }) => vm.assignment?.hostId === hostId), rules)',
      },
    ],
  },
  {
    ...{ name: 'rules-without-ports', summary: 'a rule for one port opens all', ...REACH },
    rewrites: [
      {
        file: 'host/networks/host-networks',
        find: 'to: addressesOf(to), ports }',
        replace: 'to: addressesOf(to), ports: undefined }',
      },
    ],
  },
  {
    ...{ name: 'rules-not-followed', summary: 'a host takes new rules only when one of its VMs starts', ...REACH },
    rewrites: [
      {
        file: 'host/networks/worker',
        find: 'if (text === this.#told) return;',
        replace: 'if (this.#told !== undefined && this.#observed.size === networks.networks.length) return;',
      },
    ],
  },
  {
    ...{ name: 'rules-of-open-network', summary: 'an open network enforces the rules that it keeps', ...REACH },
    rewrites: [{ file: 'host/networks/host-networks', find: 'enforcedRules(spec);', replace: 'spec.rules;' }],
  },
  {
    ...{ name: 'address-of-two', summary: "a new leader takes the cluster's address immediately", ...COMMON },
    rewrites: [
      {
        file: 'lease/leader-address',
        find: 'if (nowMs - this.#officeMs < WAIT_MS || ',
        replace: 'if (',
      },
    ],
  },
  {
    ...{ name: 'starts-before-its-network', summary: 'a VM is started before its host has its network', ...COMMON },
    rewrites: [
      {
        file: 'host/networks/host-networks',
        find: 'if (found === undefined || found.createdIndex !== on.createdIndex) {',
        replace: 'if (found === undefined) continue;\n    if (found.createdIndex !== on.createdIndex) {',
      },
    ],
  },
  {
    ...{ name: 'address-hold-new-leader', summary: 'a new leader takes every hold on an address for over', ...COMMON },
    rewrites: [
      {
        find: 'this.#counts.set(network.name, counted(network, before.get(network.name), nowMs));',
        replace:
          'const count = counted(network, before.get(network.name), nowMs);\n      if (this.#isNew) for (const mark of count.marks) mark.sinceMs = nowMs - 2 * count.holdMs;\n      this.#counts.set(network.name, count);',
      },
      {
        file: 'control/hold-expiry',
        find: 'return decisions;',
        replace: 'this.#isNew = false;\n    return decisions;',
      },
      { file: 'control/hold-expiry', find: '  #version = -1;\n', replace: '  #version = -1;\n  #isNew = true;\n' },
      {
        file: 'control/hold-expiry',
        find: 'this.#state = undefined;',
        replace: 'this.#state = undefined;\n    this.#isNew = true;',
      },
    ],
  },
  {
    ...{
      name: 'address-hold-of-all',
      summary: 'with the oldest hold on an address all others end too',
      ...COMMON,
      budget: 80,
    },
    rewrites: [
      {
        find: 'tx.put({ ...network, freed: through });',
        replace: 'tx.put({ ...network, freed: network.released });',
      },
    ],
  },
  {
    ...{
      name: 'address-hold-not-counted',
      summary: 'holds that end together are counted from the first of them',
      ...{ ...COMMON, budget: 80 },
    },
    rewrites: [
      {
        file: 'control/hold-expiry',
        find: 'seenAtMs: nowMs, sinceMs: null }',
        replace: 'seenAtMs: nowMs, sinceMs: last?.sinceMs ?? null }',
      },
    ],
  },
  {
    ...{ name: 'address-released-on-request', summary: 'a VM gives its address back before it is off its host' },
    ...COMMON,
    rewrites: [
      {
        find: 'tx.put({ ...next, deleting: true });',
        replace: 'deleteVm(tx, next);\n  tx.put({ ...next, deleting: true, allocation: { ...next.allocation } });',
      },
    ],
  },
  {
    ...{ name: 'address-forgotten-at-restore', summary: 'after a restart no address is known to be released' },
    ...COMMON,
    rewrites: [
      {
        find: 'if (state.put(object) !== undefined)',
        replace: "if (object.kind !== 'address' && state.put(object) !== undefined)",
      },
    ],
  },
  {
    ...{ name: 'address-by-request-taken', summary: 'an address is given by request although a VM has it', ...COMMON },
    rewrites: [
      {
        find: 'const user = this.#mine.has(text) ? this.#vm : this.#state.indexes.addressUser(text);',
        replace: 'const user = this.#mine.has(text) ? this.#vm : undefined;',
      },
    ],
  },
  {
    ...{ name: 'address-by-request-given-again', summary: 'the cursor does not look who asked for an address' },
    ...COMMON,
    rewrites: [
      {
        find: 'if (!this.isUsed(address) && ',
        replace: 'if (!this.#mine.has(address) && ',
      },
    ],
  },
];
