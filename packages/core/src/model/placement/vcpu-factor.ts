/** Virtual CPUs per thread of a host. n3xctl shows this without loading a schema. */

type Vcpu = { readonly vcpu?: number | undefined };

/** The fields of a host that decide its factor. `vcpuOvercommit` is the host's copy of the cluster's setting. */
interface HostVcpuSettings {
  readonly settings: { readonly capacity: Vcpu; readonly overcommit?: Vcpu | undefined };
  readonly vcpuOvercommit?: number | undefined;
}

/**
 * Returns the host's own overcommit factor for vCPUs, or else the cluster's. The cluster's factor does not apply to an
 * explicitly configured capacity.
 */
export function vcpuFactor({ settings, vcpuOvercommit = 1 }: HostVcpuSettings): number {
  return settings.overcommit?.vcpu ?? (settings.capacity.vcpu === undefined ? vcpuOvercommit : 1);
}
