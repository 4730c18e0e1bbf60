/** Remembers the claims of guests that n3x has handed back, for as long as their hosts report them as running. */
import type { Host } from '../../model/host/host.ts';
import { lineageOf } from '../../model/vm/claims.ts';
import type { Vm } from '../../model/vm/vm.ts';
import type { Transaction } from '../state/transaction.ts';

/** The host without the released guests that no longer run. */
export function withRunningReleased(host: Host): Host {
  if (host.released === undefined) return host;
  const { released: all, ...rest } = host;
  const released = all.filter(({ name }) => host.facts?.unmanaged?.some((one) => one.name === name));
  return released.length === 0 ? rest : { ...rest, released };
}

/** Passes the claims of a VM that is handed back on to its host. */
export function keepReleasedClaims(tx: Transaction, vm: Vm): void {
  const { name, claims } = vm;
  const host = tx.state.host(vm.assignment?.hostId);
  if (claims === undefined || !host?.facts?.unmanaged?.some((one) => one.name === name)) return;
  const others = host.released?.filter((one) => one.name !== name) ?? [];
  tx.put({ ...host, released: [...others, { name, claims, ...lineageOf(vm) }] });
}
