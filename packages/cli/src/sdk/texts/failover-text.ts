/** Explains why the data of a VM prevents or delays a failover, for n3xctl and the web UI. */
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

const WAIT_CAUSES = {
  lost: '',
  heard: ', which is slow but still alive',
  outage: ', which may be booting after an outage',
} as const;

/** The countdown of a VM that fails over to its replica unless its host comes back. Undefined if it does not wait. */
export function countdownText({ name, replicas }: Pick<VmView, 'name' | 'replicas'>): string | undefined {
  if (replicas?.wait === undefined) return undefined;
  const seconds = Math.ceil(replicas.wait.leftMs / 1000);
  const left = `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`;
  return `waits ${left} more for its host${WAIT_CAUSES[replicas.wait.cause]}, and then loses writes. To fail over now: n3xctl vm failover ${name}`;
}
