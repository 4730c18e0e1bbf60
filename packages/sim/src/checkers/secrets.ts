/**
 * Checks which hosts can read which secret, from the wraps in the log and from the keys and values on the simulated
 * machines. A *wrap* is a secret's key, encrypted for one host or for the recovery key. A *recipient* is the public key
 * for which it is encrypted. A secret's `valueIndex` is the log index at which its present value was set.
 */
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { Host } from '@n3x/core/model/host/host';
import { moveTargetId } from '@n3x/core/model/move/move';
import type { ObjectChange } from '@n3x/core/model/object';
import { carriedName, isCarriedName } from '@n3x/core/model/secret/carried';
import { NO_HOST_ID, type Secret, type Wrap } from '@n3x/core/model/secret/secret';
import { isHalted } from '@n3x/core/model/vm/vm';
import type { DriverAction } from '@n3x/core/ports/driver';
import { type ObservedHost, Violation, type WorldObserver } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import { fits, INVALID_RECIPIENT, type SecretWatch, type SimulatedSecrets } from '../world/simulated-secrets.ts';
import type { AppliedProposal } from './reference-machine.ts';

export const SECRET_READERS = rule('secrets readers', {
  summary: 'a host gets a wrap or a file only if the state has a reason for it',
  promise: 'Servers wrap a secret for an agent only while that host or a VM there needs it.',
  broken: 'A host has a secret without a reason. Look at the hosts of the VMs with that secret.',
  shows: ['applies'],
});

export const SECRET_READY = rule('secrets ready', {
  summary: 'a VM starts only after its host got a wrap, and each wrap opens the current version',
  promise: 'A VM waits until its host has a wrap for each of its secrets. Wraps of earlier versions are dropped.',
  broken: 'A host cannot read a secret. Look at its last rotation, and at the assignment of the VM.',
  shows: ['applies'],
});

export const SECRET_KEPT = rule('secrets kept', {
  summary: 'n3x never gives up the last key of a secret, or a value that its host still needs',
  promise: 'A server keeps a key for each secret, and a host keeps the values that it needs.',
  broken: 'n3x has given one up. Look at the last changes of seal keys, and at the restarts of the host.',
  shows: ['applies'],
});

export const SECRET_CARRIED = rule('secrets carried', {
  summary: "the cluster has a copy of a host's files only while their VM asks for it",
  promise: 'Nothing is copied unasked. The copy ends with the option, and with the VM.',
  broken: 'A copy has no VM with carrySecrets. Look at the last update or deletion of that VM.',
  shows: ['applies'],
});

/** The name of a secret whose wraps cannot be opened. It sorts first in each list, and must not delay other secrets. */
export const DAMAGED = 'a-damaged';

/** Returns the id of an *item* on one host: the wrap or the file of a secret, or the disk with the secrets of a VM. */
function itemId(kind: 'wrap' | 'file' | 'disk' | 'copy', name: string, hostId: number | undefined): string {
  return `the ${kind} of ${name} for host ${hostId}`;
}

function isServer(host: Host | undefined): boolean {
  return host?.settings.role !== 'agent' && (host?.membership === 'voter' || host?.membership === 'learner');
}

function intactSecrets(state: ClusterState): Secret[] {
  return [...state.table('secret').all()].filter(({ name }) => name !== DAMAGED);
}

/** Yields all items that the state calls for. */
function* neededItems(state: ClusterState): Generator<string> {
  for (const vm of state.vms()) {
    const hostId = vm.assignment?.hostId;
    for (const name of vm.spec.secrets ?? [])
      yield* [itemId('wrap', name, hostId), itemId('wrap', name, moveTargetId(vm))];
    if (vm.spec.carrySecrets === true) {
      const standby = (vm.standbyHosts ?? []).map((one) => one.hostId);
      for (const id of [hostId, moveTargetId(vm), vm.carried?.hostId, ...standby])
        yield itemId('wrap', carriedName(vm), id);
      for (const id of [hostId, moveTargetId(vm)]) yield itemId('copy', carriedName(vm), id);
    }
    if (vm.power === 'running' && !isHalted(vm)) yield itemId('disk', vm.name, hostId);
  }
  for (const { name, hosts } of state.table('secret').all()) {
    yield itemId('wrap', name, NO_HOST_ID);
    for (const host of state.hosts()) {
      const getsFile = hosts === 'all' || hosts.includes(host.name);
      if (getsFile) yield itemId('file', name, host.id);
      if (getsFile || isServer(host)) yield itemId('wrap', name, host.id);
    }
  }
}

/** Returns the ids of the wraps of these secrets, for the hosts that `includesHost` selects. */
function wrapItems(
  secrets: Iterable<{ name: string; wraps: readonly Wrap[] }>,
  includesHost = (_id: number) => true,
): string[] {
  return [...secrets].flatMap(({ name, wraps }) =>
    wraps.filter(({ hostId }) => includesHost(hostId)).map(({ hostId }) => itemId('wrap', name, hostId)),
  );
}

/** Checks secrets, in a cluster whose hosts keep their roles. */
export class SecretChecker implements WorldObserver {
  readonly counts = {
    wrapsForAgents: 0,
    failoversToAgents: 0,
    keysDropped: 0,
    filesWritten: 0,
    disksSwept: 0,
    copiesWritten: 0,
  };
  readonly #state: () => ClusterState | undefined;
  readonly #machine: (host: ObservedHost) => SimulatedSecrets;
  /** The index since which each item has been needed without a break. */
  #neededSince = new Map<string, number>();
  readonly #everNeeded = new Set<string>();
  readonly #everWrapped = new Set<string>();
  /** The wraps that were in the state after the last proposal. */
  #storedWraps = new Set<string>();
  /** The keys that n3x has made and not dropped. One that a fault has destroyed still counts. */
  readonly #keys = new Set<string>();
  /** The `valueIndex` of the values whose last reader an operator has given up. */
  readonly #givenUp = new Set<number>();
  /** By disk item, the host's log index at the VM's last start. */
  readonly #startIndexes = new Map<string, number>();
  /** By disk item, its last write. */
  readonly #written = new Map<string, { readonly index: number; readonly secrets: readonly Secret[] }>();
  /** By disk item, the values that the guest got. */
  readonly #given = new Map<string, readonly Secret[] | undefined>();
  /** Uids of the VMs that have failed over and have not started since. */
  readonly #failedOver = new Set<string>();

  constructor(state: () => ClusterState | undefined, machine: (host: ObservedHost) => SimulatedSecrets) {
    this.#state = state;
    this.#machine = machine;
  }

  /** An entry was applied for the first time on any host. */
  applied(_changes: readonly ObjectChange[], applied: AppliedProposal | undefined): void {
    const state = this.#state();
    if (state === undefined) return;
    this.#neededSince = new Map([...neededItems(state)].map((one) => [one, this.#neededSince.get(one) ?? state.index]));
    for (const one of this.#neededSince.keys()) this.#everNeeded.add(one);
    if (applied === undefined) return;
    const { command } = applied.proposal;
    const { index, result } = applied;
    if (command.type === 'vmFailover' && result.ok && result.index === index) this.#failedOver.add(command.uid);
    if (command.type === 'hostRemove')
      for (const { valueIndex } of this.#lostSecrets(state)) this.#givenUp.add(valueIndex);
    const asked = new Set([...state.vms()].filter((vm) => vm.spec.carrySecrets && !vm.deleting).map(carriedName));
    const unasked = [...state.table('secret').all()].find(({ name }) => isCarriedName(name) && !asked.has(name));
    if (unasked !== undefined)
      throw new Violation(SECRET_CARRIED, `after entry ${index}, ${unasked.name} has no reason`);
    this.#checkWraps(applied, state);
    this.#checkKept(`entry ${index} (${command.type})`);
  }

  /** Checks that no wrap appears without a reason, and that each wrap opens the current version of its secret. */
  #checkWraps({ index, proposal: { command } }: AppliedProposal, state: ClusterState): void {
    const isAgent = (id: number): boolean => state.host(id)?.settings.role === 'agent';
    // Agents can read the log, so even a proposed wrap for an agent counts. It may arrive after the need has ended, but
    // must have been needed at some time.
    const offered = command.type === 'secretWrap' ? command.secrets : [];
    const set = command.type === 'secretSet' ? [{ name: command.name, wraps: command.draft.value?.wraps ?? [] }] : [];
    const carry =
      command.type === 'secretCarry' ? [{ name: carriedName(command), wraps: command.value?.wraps ?? [] }] : [];
    const secrets = [...state.table('secret').all()];
    const stored = wrapItems(secrets);
    const wrong =
      wrapItems([...offered, ...set, ...carry], isAgent).find((one) => !this.#everNeeded.has(one)) ??
      stored.find((one) => !this.#storedWraps.has(one) && !this.#neededSince.has(one));
    if (wrong !== undefined) throw new Violation(SECRET_READERS, `entry ${index} has ${wrong} without a reason`);
    this.counts.wrapsForAgents += wrapItems(secrets, isAgent).filter((one) => !this.#storedWraps.has(one)).length;
    this.#storedWraps = new Set(stored);
    for (const one of stored) this.#everWrapped.add(one);
    for (const secret of intactSecrets(state)) {
      const other = secret.wraps.find((wrap) => !fits(wrap, secret));
      if (other === undefined) continue;
      const wrap = itemId('wrap', secret.name, other.hostId);
      throw new Violation(SECRET_READY, `at index ${index}, ${wrap} opens another version`);
    }
  }

  /** Returns the secrets for which no server has a key any more, unless an operator has given them up. */
  #lostSecrets(state: ClusterState): Secret[] {
    const isCopy = ({ hostId, recipient }: Wrap): boolean => isServer(state.host(hostId)) && this.#keys.has(recipient);
    return intactSecrets(state).filter(
      ({ wraps, valueIndex }) => !wraps.some(isCopy) && !this.#givenUp.has(valueIndex),
    );
  }

  #checkKept(cause: string): void {
    const state = this.#state();
    const [lost] = state === undefined ? [] : this.#lostSecrets(state);
    if (lost !== undefined) throw new Violation(SECRET_KEPT, `after ${cause}, no server has a key for ${lost.name}`);
  }

  /**
   * Checks the removal of an item that was made from the state at `index`. It must stay if it has been needed ever
   * since.
   */
  #checkRemoval(one: string, index: number): void {
    const since = this.#neededSince.get(one);
    if (since === undefined || since > index) return;
    throw new Violation(SECRET_KEPT, `${one} is removed, but has been needed since index ${since}`);
  }

  /**
   * Returns the callbacks that check the changes of keys, files and disks on a machine. `swept` is the removal of a
   * VM's disk.
   */
  watch(host: ObservedHost): SecretWatch {
    return {
      key: (recipient, isHeld) => {
        if (isHeld) this.#keys.add(recipient);
        else if (this.#keys.delete(recipient)) this.counts.keysDropped++;
        this.#checkKept(`${host.name} has changed its keys`);
      },
      file: (before, after) => {
        const file = itemId('file', (after ?? before)?.name ?? '', host.id);
        if (after === undefined) return this.#checkRemoval(file, before?.modifiedIndex ?? 0);
        if (!this.#everNeeded.has(file)) throw new Violation(SECRET_READERS, `${file} is written without a reason`);
        if (after.valueIndex < (before?.valueIndex ?? 0))
          throw new Violation(SECRET_KEPT, `${file} gets an older value`);
        this.counts.filesWritten++;
      },
      copy: ({ name }) => {
        const copy = itemId('copy', name, host.id);
        if (!this.#everNeeded.has(copy)) throw new Violation(SECRET_READERS, `${copy} is written without a reason`);
        this.counts.copiesWritten++;
      },
      swept: (vm) => {
        const disk = itemId('disk', vm, host.id);
        this.#checkRemoval(disk, this.#written.get(disk)?.index ?? 0);
        this.counts.disksSwept++;
      },
      disk: (vm, secrets) => {
        const disk = itemId('disk', vm, host.id);
        this.#written.set(disk, { index: this.#startIndexes.get(disk) ?? 0, secrets });
      },
    };
  }

  acting(host: ObservedHost, action: DriverAction): void {
    if (action.type !== 'start') return;
    const { name, spec } = action.vm;
    this.#startIndexes.set(itemId('disk', name, host.id), host.loop?.state.index ?? 0);
    const { carried } = host.loop?.state.vm(name) ?? {};
    const isAway = carried !== undefined && carried.paths.length > 0 && carried.hostId !== host.id;
    const missing = (isAway ? [carriedName(action.vm)] : spec.secrets)?.find(
      (one) => !this.#everWrapped.has(itemId('wrap', one, host.id)),
    );
    if (missing !== undefined)
      throw new Violation(SECRET_READY, `${host.name} starts ${name}, but cannot read ${missing}`);
  }

  vm(host: ObservedHost, uid: string, runs: boolean): void {
    const state = this.#state();
    const vm = runs ? [...(state?.vms() ?? [])].find((one) => one.uid === uid) : undefined;
    if (vm?.spec.secrets === undefined) return;
    const disk = itemId('disk', vm.name, host.id);
    this.#given.set(disk, this.#written.get(disk)?.secrets);
    if (this.#failedOver.delete(uid) && state?.host(host.id)?.settings.role === 'agent')
      this.counts.failoversToAgents++;
  }

  /** Describes the first key, wrap or value that one of these members lacks, or has without a reason. */
  whyNotSettled(state: ClusterState, members: readonly ObservedHost[]): string | undefined {
    const unneeded = wrapItems(intactSecrets(state)).find((one) => !this.#neededSince.has(one));
    if (unneeded !== undefined) return `${unneeded} stays without a reason`;
    const recovery = state.cluster?.recoveryRecipient ?? INVALID_RECIPIENT;
    const unrecoverable = intactSecrets(state).find(({ wraps }) =>
      wraps.every(({ recipient }) => recipient !== recovery),
    );
    if (recovery !== INVALID_RECIPIENT && unrecoverable !== undefined)
      return `the recovery key does not open ${unrecoverable.name}`;
    return members
      .map(
        (host) =>
          this.#whyKeysUnsettled(state, host) ??
          this.#whyValuesUnsettled(state, host) ??
          this.#whyCopiesUnsettled(state, host),
      )
      .find(Boolean);
  }

  /**
   * Reports a host whose keys the cluster does not know, whose newest key does not open a secret that it needs, or that
   * keeps a replaced key.
   */
  #whyKeysUnsettled(state: ClusterState, host: ObservedHost): string | undefined {
    if (state.table('secret').size === 0) return undefined;
    const machine = this.#machine(host);
    const { keys } = machine;
    if (state.host(host.id)?.sealKeys?.join() !== keys.join()) return `the cluster lacks the keys of ${host.name}`;
    for (const secret of intactSecrets(state)) {
      const wrap = itemId('wrap', secret.name, host.id);
      if (this.#neededSince.has(wrap) && !machine.opens(secret, keys.slice(0, 1))) return `${wrap} is missing or old`;
    }
    // A replaced key may stay while the damaged secret still has a wrap for it.
    const stuck =
      state
        .table('secret')
        .get(DAMAGED)
        ?.wraps.map(({ recipient }) => recipient) ?? [];
    return keys.slice(1).every((key) => stuck.includes(key)) ? undefined : `${host.name} keeps a replaced key`;
  }

  /** Reports files of this host that the cluster lacks, and a guest's copy that is old or has no guest. */
  #whyCopiesUnsettled(state: ClusterState, host: ObservedHost): string | undefined {
    const { copies, sources } = this.#machine(host);
    for (const vm of [...state.vms()].filter(({ spec }) => spec.carrySecrets)) {
      const secret = state.table('secret').get(carriedName(vm));
      const isOwner = (vm.carried ?? vm.assignment)?.hostId === host.id;
      if (isOwner && !secret?.sealed.data.startsWith(`${sources}/`))
        return `the cluster lacks the newest secrets of ${vm.name}`;
      const copy = copies.get(vm.name);
      if (copy !== undefined && secret !== undefined && copy.valueIndex !== secret.valueIndex)
        return `${vm.name} has an old copy on ${host.name}`;
    }
    const left = [...copies.keys()].find((name) => state.vm(name)?.assignment?.hostId !== host.id);
    return left && `the copy of ${left} stays on ${host.name}`;
  }

  /**
   * Reports a file or a disk that a host keeps without a reason, and a file or a running VM without the newest value.
   */
  #whyValuesUnsettled(state: ClusterState, host: ObservedHost): string | undefined {
    const { files, disks } = this.#machine(host);
    const unneeded = [
      ...[...files.keys()].map((name) => itemId('file', name, host.id)),
      ...[...disks.keys()].map((name) => itemId('disk', name, host.id)),
    ].find((one) => !this.#neededSince.has(one));
    if (unneeded !== undefined) return `${unneeded} stays without a reason`;
    for (const { name, valueIndex } of intactSecrets(state)) {
      const file = itemId('file', name, host.id);
      if (this.#neededSince.has(file) && files.get(name)?.valueIndex !== valueIndex) return `${file} is missing or old`;
      for (const vm of state.vmsOnHost(host.id)) {
        if (vm.status.phase !== 'running' || vm.spec.secrets?.includes(name) !== true) continue;
        const given = this.#given.get(itemId('disk', vm.name, host.id)) ?? [];
        if (given.every((one) => one.valueIndex !== valueIndex))
          return `VM ${vm.name} lacks the newest value of ${name}`;
      }
    }
    return undefined;
  }
}
