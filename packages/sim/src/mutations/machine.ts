/** Planted bugs of the state machine: the effects of commands, its memory of requests, and its stored records. */
import { bug, type Mutation } from './mutation.ts';

/**
 * The planted bugs of the state machine. The checkers' own state machine has them too, so only other rules can find
 * them.
 */
export const MACHINE_MUTATIONS: readonly Mutation[] = [
  bug(
    'requests-not-recognised',
    'a request that comes again takes effect again',
    { budget: 20, workload: 'writes' },
    { find: 'if (seen !== undefined) {', replace: 'if (seen !== undefined && seen.result.index === index) {' },
  ),
  bug(
    'requests-forgotten-too-early',
    'only the last eight requests are remembered',
    { budget: 20, workload: 'writes' },
    { find: 'requests: 16_384', replace: 'requests: 8' },
  ),
  bug(
    'another-result-for-a-retry',
    'a request that comes again is answered with the index of its retry',
    { budget: 20, workload: 'writes' },
    {
      find: 'usedTwice(requestId, index) : seen.result',
      replace: 'usedTwice(requestId, index) : { ...seen.result, index }',
    },
  ),
  bug(
    'condition-ignored',
    'a conditional write does not look at the condition',
    { budget: 20, workload: 'conditional' },
    {
      find: 'if (expected === undefined || expected === modifiedIndex) return undefined;',
      replace: 'if (modifiedIndex > -1) return undefined;',
    },
  ),
  bug(
    'clock-of-the-host-in-apply',
    'a host applies commands with its own time instead of that of the entry',
    { budget: 10, workload: 'writes' },
    {
      find: 'this.#replica.apply(entry, confState)',
      replace: 'Object.assign(this.#replica, { wallMs: this.#wallMs }).apply(entry, confState)',
    },
    {
      find: 'applyProposal(this.#state, { index, term }, proposal, commandFormats)',
      replace: 'applyProposal(this.#state, { index, term }, { ...proposal, atMs: this.wallMs }, commandFormats)',
    },
  ),
  bug(
    'uid-from-the-name',
    'a VM that is recreated has the uid of the one before',
    { budget: 10, workload: 'writes' },
    { file: 'machine/vm/vm', find: 'uid: command.uid,', replace: "uid: 'u-'.concat(name)," },
  ),
  bug(
    'addresses-by-count',
    'what a VM is given follows from the number of VMs, not from what is free',
    { budget: 20, workload: 'writes' },
    {
      find: 'let ordinal = nextVmOrdinal;\n  while (indexes.slotTaken(ordinal % SLOT_COUNT)) ordinal += 1;',
      replace: 'const ordinal = state.vmCount;',
    },
  ),
  bug(
    'capacity-not-counted',
    'a VM goes to a host that is large enough for it, whatever runs there',
    { budget: 20, workload: 'crowded', profile: 'calm' },
    { find: 'needs.isIdle ? capacity.vcpu : freeVcpu', replace: 'capacity.vcpu' },
  ),
  bug(
    'growth-beyond-the-host',
    'what a build needs is written down, whatever its host has left',
    { budget: 20, workload: 'outgrowing', profile: 'calm', hosts: 3 },
    { find: 'return lacks.length === 0 ?', replace: 'return lacks.length < 9 ?' },
  ),
  bug(
    'capacity-checked-by-leader-only',
    'a decision about a host takes effect although others have filled it since',
    { budget: 20, workload: 'crowded', profile: 'calm' },
    {
      file: 'machine/placement/assign',
      find: 'misfitsOfReturn(vm, host, tx.state.indexes)',
      replace: "misfitsOfReturn(vm, host, tx.state.indexes).filter(({ rule }) => rule !== 'vcpu' && rule !== 'memory')",
    },
  ),
  bug(
    'decision-of-before-kept',
    'a VM that gets another host keeps the record of how it came to the first one',
    { budget: 20, workload: 'moves', profile: 'calm' },
    {
      find: 'decision: decision(tx, by, { hostId: host.id }),',
      replace: "decision: by.maker === 'move' ? vm.decision : decision(tx, by, { hostId: host.id }),",
    },
  ),
  bug(
    'places-on-lost-hosts',
    'VMs go to hosts that nobody hears from',
    { budget: 300, workload: 'vms', profile: 'default', durationMs: 60_000 },
    { find: 'if (!host.reachable) found', replace: 'if (host.id < 0) found' },
  ),
  bug(
    'index-not-moved',
    'a change of status leaves the index of a VM as it was',
    { budget: 10, workload: 'vms' },
    {
      find: 'copy.modifiedIndex = this.index;',
      replace:
        "if (next.kind !== 'vm' || this.state.vm(next.name)?.generation !== next.generation) copy.modifiedIndex = this.index;",
    },
  ),
  bug(
    'change-not-stored',
    'a change of the cluster object is made in memory and not stored',
    { budget: 20, workload: 'writes' },
    {
      find: 'this.#note(object, nameOf(object.kind, object), object, before);',
      replace: "if (object.kind !== 'cluster') this.#note(object, nameOf(object.kind, object), object, before);",
    },
  ),
  bug(
    'deletion-not-stored',
    'what is deleted stays on the disk',
    { budget: 20, workload: 'writes' },
    {
      find: 'applied: { meta: this.#applied, changes }',
      replace: 'applied: { meta: this.#applied, changes: changes.filter(([, value]) => value !== null) }',
    },
  ),
  bug(
    'apart-one-way',
    'a VM keeps apart from those that are there, and they not from it',
    { budget: 20, workload: 'ruled', profile: 'calm', hosts: 3 },
    { find: 'if (load.keepApart(pair) === 0) return', replace: 'if (load.keepApart(pair) < 99) return' },
  ),
  bug(
    'preempted-vm-lost',
    'a preempted VM stays assigned to the host that has removed it',
    { budget: 20, workload: 'ruled', profile: 'calm', hosts: 3 },
    { find: 'isLeaving(vm)) return finishMove(tx, cluster, vm);', replace: 'isLeaving(vm)) return unchanged();' },
  ),
  bug(
    'room-never-made',
    'an important VM waits although it could preempt less important ones',
    { budget: 80, workload: 'ruled', profile: 'calm', hosts: 3 },
    {
      find: 'if (state.indexes.lowestPriority() >= priority) return undefined;',
      replace: 'if (state.indexes.lowestPriority() <= priority) return undefined;',
    },
  ),
];
