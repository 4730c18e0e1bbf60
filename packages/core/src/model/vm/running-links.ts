/** The view of a VM whose guest still has the interfaces from before an update. It loads no schema. */
import type { RunningLinks, Vm } from './vm.ts';

/** The VM's `runningLinks`, unless its process has ended with its assignment. */
export function runningLinksOf({ runningLinks, assignment, status }: Vm): RunningLinks | undefined {
  return runningLinks?.epoch === assignment?.epoch && status.pid !== undefined ? runningLinks : undefined;
}

/**
 * The VM with the interfaces and addresses that its guest has now. Its host ports are the new ones, because another VM
 * may take a former one at once.
 */
export function asRunning(vm: Vm): Vm {
  const links = runningLinksOf(vm);
  return links === undefined ? vm : withLinks(vm, links);
}

/** The VM as it would be with these links. */
export function withLinks(vm: Vm, links: RunningLinks): Vm {
  const { interfaces, interfaceNames, macs, addresses, seenAddresses, ports } = links;
  const { spec, status } = vm;
  const running = { ...vm, allocation: { ...vm.allocation, interfaceNames, macs, addresses }, seenAddresses };
  if (spec.source.kind === 'flake') {
    const taps = interfaceNames.map((name, at) => ({ name, mac: macs[at] ?? '' }));
    const { evaluated = { vcpu: spec.vcpu, memoryMib: spec.memoryMib } } = status;
    return { ...running, status: { ...status, evaluated: { ...evaluated, taps } } };
  }
  const forwards = spec.source.forwards.map((forward, at) => {
    const old = ports.find((one) => one.protocol === forward.protocol && one.hostPort === vm.allocation.hostPorts[at]);
    return old === undefined ? forward : { ...forward, guestPort: old.guestPort };
  });
  return { ...running, spec: { ...spec, source: { ...spec.source, interfaces, forwards } } };
}
