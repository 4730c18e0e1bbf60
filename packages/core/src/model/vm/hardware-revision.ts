/**
 * The revision of a VM's virtual hardware. A live migration needs the same devices on both hosts, and guests notice new ones.
 * So **a released revision never changes**. docs/guides/hardware.md lists the devices of each.
 */

/** The revision of VMs from before there were revisions. */
export const FIRST_HARDWARE = 1;
/** The revision of new VMs. A higher one needs a new command format. */
export const NEWEST_HARDWARE = 3;
/** The first revision with a panic device. */
export const PANIC_HARDWARE = 3;
/** Maximum number of queues of one network card. */
export const NET_QUEUES_MAX = 64;
/** Highest allowed limit on a VM's disk throughput, in MiB per second. */
export const DISK_RATE_MAX = 1_048_576;
/** `none`: direct I/O where the pool allows it. `writeback`: through the host's page cache. Both pass flushes on. */
export const DISK_CACHES = ['none', 'writeback'] as const;

interface WithHardware {
  readonly spec: { readonly source: { readonly kind: string; readonly hardware?: number | undefined } };
  readonly hardware?: number | undefined;
}

/** The revision that a VM's spec names, or else its revision at creation. */
export function hardwareOf({ spec, hardware }: WithHardware): number {
  return spec.source.hardware ?? hardware ?? FIRST_HARDWARE;
}
