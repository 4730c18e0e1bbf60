/** The network interfaces of a QEMU guest on the host's side, for the runners that n3x fills in or writes. */
import { forwardsItself, type Interface } from '../model/vm/vm.ts';
import { type FlakeInput, inlineOf } from './flake-writer.ts';
import { routeCommands } from './network.ts';
import type { RunnerNotes } from './runner-modules.ts';

type Wired = Pick<FlakeInput, 'spec' | 'allocation'>;

/** Connects QEMU to bridges. Runners name the path that it has on NixOS. */
export const BRIDGE_HELPER = '/run/wrappers/bin/qemu-bridge-helper';

/** File descriptors of macvtaps begin after the standard streams. */
const FIRST_FD = 3;

/** An interface with what the cluster allocated for it. */
export type Port = Interface & { readonly id: string; readonly mac: string; readonly fds: readonly number[] };

/** Prints the index of an interface. The runner's search path has no programs. */
const INDEX_FUNCTION = 'index_of() { read -r index <"/sys/class/net/$1/ifindex" && echo "$index"; }\n';

/** The interfaces of a VM, each with this many queues. */
export function portsOf(input: Wired, queues: number): Port[] {
  const { allocation } = input;
  let next = FIRST_FD;
  return inlineOf(input).interfaces.map((entry, at) => ({
    ...entry,
    id: allocation.interfaceNames[at] ?? '',
    mac: allocation.macs[at] ?? '',
    fds: Array.from({ length: entry.type === 'macvtap' ? queues : 0 }, () => next++),
  }));
}

/** Lines of the runner's script that open the macvtaps for QEMU. */
export function openMacvtaps(ports: readonly Port[]): string {
  const opened = ports.flatMap(({ id, fds }) => fds.map((fd) => `exec ${fd}<>/dev/tap$(index_of ${id})\n`));
  return opened.length === 0 ? '' : `set -e\n${INDEX_FUNCTION}${opened.join('')}`;
}

/** The value of QEMU's `-netdev`. */
export function backend(port: Port, input: Wired, queues: number): string {
  const { id, fds } = port;
  const { allocation } = input;
  switch (port.type) {
    case 'user': {
      const source = inlineOf(input);
      const forwards = (forwardsItself(source) ? source.forwards : []).map(
        ({ protocol, guestPort }, at) => `,hostfwd=${protocol}::${allocation.hostPorts[at]}-:${guestPort}`,
      );
      return `user,id=${id}${forwards.join('')}`;
    }
    case 'bridge':
      return `bridge,id=${id},br=${port.bridge},helper=${BRIDGE_HELPER}`;
    case 'tap':
      return `tap,id=${id},ifname=${id},script=no,downscript=no${queues > 1 ? `,queues=${queues}` : ''}`;
    case 'macvtap':
      return `tap,id=${id},${fds.length === 1 ? 'fd' : 'fds'}=${fds.join(':')}`;
  }
}

/** The scripts that create and delete the VM's interfaces on the host, and the lists of them. */
export function interfaceFiles(
  ports: readonly Port[],
  input: Wired,
  queues: number,
  notes: Pick<RunnerNotes, 'shell' | 'path'>,
): Record<string, string> {
  const flags = ['vnet_hdr', ...(queues > 1 ? ['multi_queue'] : [])];
  const text = (lines: readonly string[]): string => lines.map((line) => `${line}\n`).join('');
  const script = (options: string, lines: readonly string[]): string =>
    text([`#!${notes.shell}`, `set -${options}`, `PATH='${notes.path}' ip=ip`, ...lines]);
  // /sys shows the links of the network namespace in which it was mounted.
  const gone = (id: string): string => `[ ! -e /proc/sys/net/ipv4/conf/${id} ] || $ip link delete ${id}`;
  const files: Record<string, string> = { 'share/microvm/tap-flags': text(flags) };
  const add = (kind: string, ids: readonly string[], listed: readonly string[], up: readonly string[]): void => {
    if (ids.length === 0) return;
    files[`share/microvm/${kind}-interfaces`] = text(listed);
    files[`bin/${kind}-up`] = script('eu', up);
    files[`bin/${kind}-down`] = script('u', ids.map(gone));
  };

  const taps = ports.flatMap(({ type, id }) => (type === 'tap' ? [id] : []));
  const tapUp = taps.flatMap((id) => [
    gone(id),
    `$ip tuntap add name ${id} mode tap user microvm ${flags.join(' ')}`,
    `$ip link set ${id} up`,
  ]);
  add('tap', taps, taps, [...tapUp, ...routeCommands(inlineOf(input), input.allocation)]);

  const macvtaps = ports.filter((port) => port.type === 'macvtap');
  const macvtapUp = macvtaps.flatMap(({ id, mac, link, mode }) => [
    gone(id),
    `$ip link add link ${link} name ${id} address ${mac} type macvtap mode ${mode}`,
    // The guest needs the multicasts of IPv6, and the host must not answer for it.
    `$ip link set ${id} allmulticast on`,
    `[ ! -e /proc/sys/net/ipv6/conf/${id} ] || echo 1 >/proc/sys/net/ipv6/conf/${id}/disable_ipv6`,
    `$ip link set ${id} up`,
    `chown microvm:kvm /dev/tap$(cat /sys/class/net/${id}/ifindex)`,
  ]);
  add(
    'macvtap',
    macvtaps.map(({ id }) => id),
    macvtaps.map(({ id, mac, link, mode }) => `${id} ${mac} ${link} ${mode}`),
    macvtapUp,
  );
  return files;
}
