/** Virtual CPUs per thread of a host. n3xctl shows this without loading a schema. */

type Vcpu = { readonly vcpu?: number | undefined };

interface Factors {
  readonly settings: { readonly capacity: Vcpu; readonly overcommit?: Vcpu | undefined };
  readonly vcpuOvercommit?: number | undefined;
}

/** The host's own factor for virtual CPUs, or else the cluster's. A configured capacity is meant as it is written. */
export function vcpuFactor({ settings, vcpuOvercommit = 1 }: Factors): number {
  return settings.overcommit?.vcpu ?? (settings.capacity.vcpu === undefined ? vcpuOvercommit : 1);
}
