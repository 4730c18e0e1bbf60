/** Explains why the data of a VM prevents a failover, for n3xctl and the web UI. */
import type { VmView } from '@n3x/core/api/schemas';

/** The parts of a VM that say where its data is. */
export interface DataPlaces {
  readonly spec: Pick<VmView['spec'], 'maxLossSeconds' | 'disposable'>;
  readonly volumes?: readonly { readonly created: boolean; readonly mirror?: object | undefined }[] | undefined;
  readonly replicas?: object | undefined;
  /** The places where the guest keeps data. `keeping: 'host'` marks a place on the host, outside any volume. */
  readonly data?: VmView['data'];
  /** The host that may hold data of the VM outside its volumes. */
  readonly home?: object | undefined;
  readonly status?: { readonly evaluated?: { readonly disks?: number | undefined } | undefined };
}

/**
 * Explains why a VM waits for its lost host even with `--failover restart`, and the remedy. Undefined if no data ties
 * it to the host.
 */
export function volumesWaitText({ spec, volumes = [], replicas, data, home, status }: DataPlaces): string | undefined {
  if (spec.disposable === true) return undefined;
  if (data?.some(({ keeping }) => keeping === 'host'))
    return 'it waits for its host, which has data outside of volumes';
  if (spec.maxLossSeconds !== undefined) return undefined;
  if (replicas !== undefined) return 'it waits for its host, or for your failover to its replica';
  // Without a list of places, the evaluated number of disks decides.
  const hasNoHostData = data !== undefined || (spec.disposable === undefined && status?.evaluated?.disks === 0);
  if (home !== undefined && !hasNoHostData) return 'it waits for its host, where its own flake may keep data';
  if (!volumes.some(({ created, mirror }) => created && mirror === undefined)) return undefined;
  return 'it waits for its host, which has its volumes. On a pool with snapshots, --max-loss replicates them for a failover';
}
