/** Checks before a start whether the VM's host ports are free. QEMU simply exits when it cannot get one. */

import { AUTO_PORTS } from '@n3x/core/machine/vm/allocation';
import { forwardsItself } from '@n3x/core/model/vm/vm';
import type { DriverVm } from '@n3x/core/ports/driver';
import { PortsInUse } from '../../../base/failure.ts';
import type { RunnerForward } from '../../microvm/runner.ts';
import { externalAddresses, type HostPort, isPortFree } from '../../network/free-ports.ts';
import { hostSockets, programWith } from './host-sockets.ts';

/** Where QEMU listens for the forwards that n3x writes: on all addresses of IPv4. */
const ANY_ADDRESS = '0.0.0.0';
/** Maximum number of ports in one failure. */
const PORTS_MAX = 256;
/**
 * A host port that QEMU, or the host's firewall on its behalf, must get. `wayOut` is the advice for the user if it is
 * taken.
 */
interface NeededPort extends HostPort {
  readonly wayOut: string;
}

/** The ports that n3x gave to the VM. */
function allocatedPorts({ name, spec: { source }, allocation }: DriverVm): NeededPort[] {
  if (source.kind !== 'inline') return [];
  // If the host's firewall forwards the ports instead of QEMU, they must be free only on the addresses that other
  // machines reach. They do not conflict with a program that only serves the host itself or its guests, such as a name
  // server.
  const outer = forwardsItself(source) || source.forwards.length === 0 ? [] : externalAddresses();
  const addresses = outer.length === 0 ? [ANY_ADDRESS] : outer;
  return source.forwards.flatMap(({ protocol, guestPort, hostPort }, at) => {
    const port = allocation.hostPorts[at];
    if (port === undefined) return [];
    const suffix = protocol === 'udp' ? '/udp' : '';
    const wayOut = `: stop that program, or choose another port with \`n3xctl vm update ${name} --remove-forward ${port}:${guestPort}${suffix} --add-forward PORT:${guestPort}${suffix}\``;
    // Only a port that the user has chosen gets advice.
    return addresses.map((address) => ({ protocol, address, port, wayOut: hostPort === undefined ? '' : wayOut }));
  });
}

/**
 * Rejects with {@link PortsInUse} when another program uses a host port that QEMU must forward. `forwards` are those of the
 * runner: a flake or a module may have its own.
 */
export async function refusePortsInUse(vm: DriverVm, forwards: readonly RunnerForward[]): Promise<void> {
  const { spec, allocation } = vm;
  const needed = allocatedPorts(vm);
  const wayOut = `: stop that program, or choose another port in the ${spec.source.kind === 'flake' ? 'flake' : 'modules'} of the VM`;
  for (const { protocol, hostAddress: address, hostPort: port } of forwards) {
    if (needed.some((one) => one.protocol === protocol && one.port === port)) continue;
    needed.push({ protocol, address, port, wayOut });
  }
  const taken: NeededPort[] = [];
  for (const one of needed) if (!(await isPortFree(one))) taken.push(one);
  if (taken.length === 0) return;
  const used = (await hostSockets()).filter(({ isOpen }) => isOpen);
  const texts: string[] = [];
  for (const { protocol, port, wayOut } of taken) {
    const sockets = used.filter((one) => one.protocol === protocol && one.port === port);
    const by = (await programWith(sockets)) ?? 'another program';
    texts.push(`host port ${port}${protocol === 'udp' ? '/udp' : ''} is in use by ${by}${wayOut}`);
  }
  // The failure lists the VM's taken ports, and then the other used ports in the automatic range, which must not be
  // chosen as replacements.
  const [first, last] = AUTO_PORTS;
  const takenPorts = taken.map(({ port }) => port);
  const others = used.map(({ port }) => port).filter((port) => port >= first && port <= last);
  const notToChoose = others.filter((port) => !allocation.hostPorts.includes(port)).sort((a, b) => a - b);
  throw new PortsInUse(
    [...new Set(texts)].join('; '),
    [...new Set([...takenPorts, ...notToChoose])].slice(0, PORTS_MAX),
  );
}
