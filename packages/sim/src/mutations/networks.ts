/** Planted bugs of networks: in the log's assignments, in the leader's counting, and in reading data back. */
import { slowBuilds } from './circumstances.ts';
import { bug, type Mutation } from './mutation.ts';

/** Workload, and a budget of seeds. */
const COMMON = { budget: 40, workload: 'networks' } as const;
/** Guests must run for some seconds on a host with a quorum. */
const REACH = { ...COMMON, profile: 'default', durationMs: 30_000 } as const;

/** The planted bugs of networks. */
export const NETWORK_MUTATIONS: readonly Mutation[] = [
  bug('cluster-port-freed-early', 'a VM that is being deleted no longer holds its port', REACH, {
    file: 'machine/network/cluster-ports',
    find: 'if (holder.name === name)',
    replace: 'if (holder.name === name || state.vm(holder.name)?.deleting)',
  }),
  bug('former-address-freed-early', 'an update releases the old address of a guest that still runs', REACH, {
    file: 'machine/network/address-release',
    find: ' || mayNeedFormer(vm)) return;',
    replace: ') return;',
  }),
  bug(
    'update-moves-taps-early',
    'an update takes its network from a guest that still runs',
    { ...REACH, profile: 'calm', make: slowBuilds },
    {
      file: 'machine/network/running-links',
      find: 'if (!isOnNetworks || !inForce(tx.state, 9)) return after;',
      replace: 'return after;',
    },
  ),
  bug('bridge-taken-for-granted', 'a host without the bridge gets VMs of its network', REACH, {
    file: 'machine/placement/fit',
    find: 'bridgeProblem(bridges ?? [], bridge)',
    replace: 'undefined',
  }),
  bug('claim-taken-for-lease', 'a host believes the address that a guest claims', REACH, {
    file: 'host/networks/address-reports',
    find: '[found?.leased, ',
    replace: '[found?.claimed[0], ',
  }),
  bug('rules-of-own-guests', 'the rules of a host know only its own guests', REACH, {
    file: 'host/networks/host-networks',
    find: 'allowedBy(network, all, rules)',
    replace: 'allowedBy(network, all.filter(({ vm }) => vm.assignment?.hostId === hostId), rules)',
  }),
  bug('rules-without-ports', 'a rule for one port opens all', REACH, {
    file: 'host/networks/host-networks',
    find: 'to: addressesOf(to), ports }',
    replace: 'to: addressesOf(to), ports: undefined }',
  }),
  bug('rules-not-followed', 'a host takes new rules only when one of its VMs starts', REACH, {
    file: 'host/networks/worker',
    find: 'if (text === this.#lastSent) return;',
    replace: 'if (this.#lastSent !== undefined && this.#observed.size === networks.networks.length) return;',
  }),
  bug('rules-of-open-network', 'an open network enforces the rules that it keeps', REACH, {
    file: 'host/networks/host-networks',
    find: 'enforcedRules(spec);',
    replace: 'spec.rules;',
  }),
  bug('address-of-two', 'a new leader takes the virtual IP immediately', COMMON, {
    file: 'lease/leader-address',
    find: 'if (nowMs - this.#officeMs < WAIT_MS || ',
    replace: 'if (',
  }),
  bug('starts-before-its-network', 'a VM is started before its host has its network', COMMON, {
    file: 'host/networks/host-networks',
    find: 'if (found === undefined || found.createdIndex !== on.createdIndex) {',
    replace: 'if (found === undefined) continue;\n    if (found.createdIndex !== on.createdIndex) {',
  }),
  bug(
    'address-hold-new-leader',
    'a new leader takes every hold on an address for over',
    COMMON,
    {
      find: 'this.#counts.set(network.name, counted(network, before.get(network.name), nowMs));',
      replace:
        'const count = counted(network, before.get(network.name), nowMs);\n      if (this.#isNew) for (const mark of count.marks) mark.sinceMs = nowMs - 2 * count.holdMs;\n      this.#counts.set(network.name, count);',
    },
    { file: 'control/hold-expiry', find: 'return decisions;', replace: 'this.#isNew = false;\n    return decisions;' },
    { file: 'control/hold-expiry', find: '  #version = -1;\n', replace: '  #version = -1;\n  #isNew = true;\n' },
    {
      file: 'control/hold-expiry',
      find: 'this.#state = undefined;',
      replace: 'this.#state = undefined;\n    this.#isNew = true;',
    },
  ),
  bug(
    'address-hold-of-all',
    'with the oldest hold on an address all others end too',
    { ...COMMON, budget: 80 },
    { find: 'tx.put({ ...network, freed: through });', replace: 'tx.put({ ...network, freed: network.released });' },
  ),
  bug(
    'address-hold-not-counted',
    'holds that end together are counted from the first of them',
    { ...COMMON, budget: 80 },
    {
      file: 'control/hold-expiry',
      find: 'sinceMs: null,',
      replace: 'sinceMs: last?.sinceMs ?? null,',
    },
  ),
  bug('address-released-on-request', 'a VM gives its address back before it is off its host', COMMON, {
    find: 'tx.put({ ...next, deleting: true });',
    replace: 'deleteVm(tx, next);\n  tx.put({ ...next, deleting: true, allocation: { ...next.allocation } });',
  }),
  bug('address-forgotten-at-restore', 'after a restart no address is known to be released', COMMON, {
    find: 'if (state.put(object) !== undefined)',
    replace: "if (object.kind !== 'address' && state.put(object) !== undefined)",
  }),
  bug('address-by-request-taken', 'an address is given by request although a VM has it', COMMON, {
    find: 'const user = this.#mine.has(text) ? this.#vm : this.#state.indexes.addressUser(text);',
    replace: 'const user = this.#mine.has(text) ? this.#vm : undefined;',
  }),
  bug('address-by-request-given-again', 'the cursor does not look who asked for an address', COMMON, {
    find: 'if (!this.isUsed(address) && ',
    replace: 'if (!this.#mine.has(address) && ',
  }),
];
