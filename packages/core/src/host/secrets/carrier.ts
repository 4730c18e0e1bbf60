/**
 * The part of the secret worker that carries the secrets of VMs. It has the sources of this host's own VMs read and
 * sealed, and keeps the copies of the guests that run here current.
 */
import type { Command } from '../../machine/command.ts';
import { carriedSecret, carryingVms, secretsOwner, sourcesToRead } from '../../machine/secret/carried.ts';
import { canOpen, isLocked, secretServers } from '../../machine/secret/readers.ts';
import { same } from '../../machine/state/difference.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { Host } from '../../model/host/host.ts';
import { carriedName } from '../../model/secret/carried.ts';
import { isHalted, type Vm } from '../../model/vm/vm.ts';
import type { FoundSecrets, ReadOrder, SecretAction, SourcesRead } from '../../ports/secrets.ts';
import { firstReaders } from './reconcile.ts';

/** Returns the actions for the copies that guests have on this host. A running guest keeps a copy that the cluster has dropped. */
export function copyActions(state: ClusterState, host: Host, { copies = [] }: FoundSecrets): SecretAction[] {
  const ended: string[] = [];
  const actions: SecretAction[] = [];
  for (const { name, valueIndex } of copies) {
    const vm = state.vm(name);
    const secret = vm && carriedSecret(state, vm);
    if (vm !== undefined && isHalted(vm)) ended.push(name);
    else if (secret !== undefined && secret.valueIndex !== valueIndex && canOpen(host, secret))
      actions.push({ type: 'renewCopy', name, secret });
  }
  return ended.length > 0 ? [{ type: 'removeCopies', names: ended }, ...actions] : actions;
}

/** What this host must read for a VM. Undefined while it could not seal that, or would lose a part of the last copy. */
function orderFor(state: ClusterState, host: Host, vm: Vm, ownUids: readonly string[]): ReadOrder | undefined {
  const sources = sourcesToRead(state, vm, host.id);
  if (state.cluster === undefined || (sources.length === 0 && vm.carried === undefined)) return undefined;
  const secret = carriedSecret(state, vm);
  const previous = secret && canOpen(host, secret) ? secret : undefined;
  if (secret !== undefined && previous === undefined && !isLocked(state, secret)) return undefined;
  const servers = secretServers(state).filter(({ sealKeys }) => sealKeys !== undefined);
  if (servers.length === 0) return undefined;
  const readers = [...new Set([host, ...servers])].flatMap(({ id, sealKeys = [] }) =>
    sealKeys.slice(0, 1).map((recipient) => ({ hostId: id, recipient })),
  );
  return {
    uid: vm.uid,
    ownUids,
    sources,
    clusterId: state.cluster.id,
    name: carriedName(vm),
    version: (secret?.version ?? 0) + 1,
    previous,
    // A copy that no server can open is sealed again, even if it is unchanged.
    isForced: secret === undefined || isLocked(state, secret),
    readers: firstReaders(host.id, readers),
  };
}

/** One reading of a VM's sources. `purpose` has all that it depends on, apart from the files. */
interface Reading {
  readonly purpose: string;
  readonly order: ReadOrder;
  result?: SourcesRead;
}

/** What is left to do. */
export interface CarrierWork {
  /** The next reading. Call {@link Carrier.began} if it begins. */
  readonly next: Reading | undefined;
  readonly commands: readonly (Command & { readonly uid: string })[];
}

/** Remembers what was read for which state. A restart of n3xd forgets that, so it reads everything once. */
export class Carrier {
  readonly #readings = new Map<string, Reading>();

  /** The files of a VM may have changed. */
  changed(uid: string): void {
    this.#readings.delete(uid);
  }

  began(reading: Reading): void {
    this.#readings.set(reading.order.uid, reading);
  }

  /** A reading has ended. Without a result, it is due again. */
  ended(order: ReadOrder, result: SourcesRead | undefined): void {
    const reading = this.#readings.get(order.uid);
    if (reading?.order !== order) return;
    if (result === undefined) this.#readings.delete(order.uid);
    else reading.result = result;
  }

  /** Compares the readings with the state. The cluster must know the host's seal keys. */
  work(state: ClusterState, host: Host): CarrierWork {
    const own = carryingVms(state).filter((vm) => secretsOwner(state, vm)?.id === host.id);
    const ownUids = own.map(({ uid }) => uid);
    for (const uid of this.#readings.keys()) if (!ownUids.includes(uid)) this.#readings.delete(uid);
    let next: Reading | undefined;
    const commands: CarrierWork['commands'][number][] = [];
    for (const vm of own) {
      const order = orderFor(state, host, vm, ownUids);
      if (order === undefined) continue;
      const { index: baseIndex = 0, ...recorded } = vm.carried ?? {};
      const deployId = host.deploy?.id;
      // The entry at `baseIndex` may be an earlier proposal that seemed lost. So each entry is followed by a reading.
      const purpose = JSON.stringify([baseIndex, deployId, order.sources, order.readers, order.isForced]);
      const reading = this.#readings.get(vm.uid);
      if (reading?.purpose !== purpose) next ??= { purpose, order };
      else if (reading.result !== undefined) {
        const { value, paths, message } = reading.result;
        const found = {
          hostId: host.id,
          asked: [...order.sources],
          paths: [...paths],
          ...(deployId !== undefined && { deployId }),
          ...(message !== undefined && { message }),
        };
        if (value !== undefined || !same(found, recorded))
          commands.push({
            type: 'secretCarry',
            name: vm.name,
            uid: vm.uid,
            baseIndex,
            ...found,
            ...(value && { value }),
          });
      }
    }
    return { next, commands };
  }
}
