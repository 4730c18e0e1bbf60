/** The ports that n3x may use on every host, for TCP or UDP. `docs/reference/ports.md` lists their uses. */

/** The first and the last port of a range. */
export type PortRange = readonly [first: number, last: number];

/** The ports that DRBD volumes get first. The rest of their range has ports that are popular for VMs, such as 8080. */
export const FIRST_MIRROR_PORTS: PortRange = [7800, 7999];

/** In this order: etcd, PXE, k3s, n3xd, DRBD, flannel, metrics and the kubelet. */
export const OWN_PORTS: readonly PortRange[] = [
  [2379, 2380],
  [4011, 4011],
  [6440, 6440],
  [6443, 6443],
  [7420, 7449],
  FIRST_MIRROR_PORTS,
  [8472, 8472],
  [9420, 9420],
  [10_250, 10_250],
];

/** The ports of the projects' name servers, on n3x's bridges. Linux chooses source ports below them. */
export const NAME_VIEW_PORTS: PortRange = [61_000, 61_999];

/** Whether a port is one of {@link OWN_PORTS}. */
export function isFixedPort(port: number): boolean {
  return OWN_PORTS.some((range) => isInRange(port, range));
}

export function isInRange(port: number, [first, last]: PortRange): boolean {
  return port >= first && port <= last;
}
