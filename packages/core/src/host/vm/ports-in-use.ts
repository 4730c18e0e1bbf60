/** Tells the cluster when other programs use host ports that it chose for a VM. */
import type { Command } from '../../machine/command.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { PORT_IN_USE } from '../../ports/driver.ts';
import { type BackoffView, purposeOf } from './backoff.ts';
import { driverVm } from './want.ts';

/** The command that reports those ports. */
export type VmPortsInUse = Extract<Command, { type: 'vmPortsInUse' }>;

/**
 * Returns the report for a VM whose last start failed on such ports. Undefined if the user chose the ports, because
 * then only the user can solve it.
 */
export function portsInUse(
  vm: Vm,
  { hostId, epoch }: NonNullable<Vm['assignment']>,
  backoff: BackoffView,
): VmPortsInUse | undefined {
  const { name, uid, spec, allocation } = vm;
  if (vm.power !== 'running' || vm.moving !== undefined || spec.source.kind !== 'inline') return;
  const start = { type: 'start', vm: driverVm(vm, epoch), restarts: vm.restarts } as const;
  const failure = backoff.attempt(name, 'start', purposeOf(start))?.failure;
  if (failure?.reason !== PORT_IN_USE) return;
  const ports = failure.ports ?? [];
  const isChosenByCluster = spec.source.forwards.some(
    ({ hostPort }, at) => hostPort === undefined && ports.includes(allocation.hostPorts[at] ?? 0),
  );
  return isChosenByCluster ? { type: 'vmPortsInUse', hostId, name, uid, epoch, ports: [...ports] } : undefined;
}
