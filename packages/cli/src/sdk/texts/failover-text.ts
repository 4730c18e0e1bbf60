/** Says what the death of its host does to a VM, for n3xctl and the web UI. */
import type { VmView } from '@n3x/core/api/schemas';
import { formatSpan } from './age.ts';

/** The parts of a VM that say whether it fails over, and where its data is. */
interface FailoverFacts extends Pick<VmView, 'failover'> {
  readonly spec: Pick<VmView['spec'], 'failover' | 'hostLossGraceSeconds' | 'maxLossSeconds' | 'disposable'>;
  readonly volumes?: readonly { readonly created: boolean; readonly mirror?: object | undefined }[] | undefined;
  readonly replicas?: object | undefined;
  /** The places where the guest keeps data. `keeping: 'host'` marks a place on the host, outside any volume. */
  readonly data?: VmView['data'];
  /** The host that may hold data of the VM outside its volumes. */
  readonly home?: object | undefined;
  readonly status?: { readonly evaluated?: { readonly disks?: number | undefined } | undefined };
}

/** Why a VM waits for its lost host, as a clause to follow that. Undefined if no data ties it to the host. */
function dataTie({ spec, volumes = [], replicas, data, home, status }: FailoverFacts): string | undefined {
  if (spec.disposable === true) return undefined;
  if (data?.some(({ keeping }) => keeping === 'host')) return 'which has data outside of volumes';
  if (spec.maxLossSeconds !== undefined) return undefined;
  if (replicas !== undefined) return 'or for your failover to its replica';
  // Without a list of places, the evaluated number of disks decides.
  const hasNoHostData = data !== undefined || (spec.disposable === undefined && status?.evaluated?.disks === 0);
  if (home !== undefined && !hasNoHostData) return 'where its own flake may keep data';
  if (!volumes.some(({ created, mirror }) => created && mirror === undefined)) return undefined;
  return 'which has its volumes. On a pool with snapshots, --max-loss replicates them for a failover';
}

/** Whether the VM restarts on another host by itself. `--failover restart` alone is not enough for a VM with disks. */
export function isHighlyAvailable(vm: FailoverFacts): boolean {
  return vm.failover === 'restart' && dataTie(vm) === undefined;
}

export function failoverText(vm: FailoverFacts): string {
  const { failover, hostLossGraceSeconds, maxLossSeconds } = vm.spec;
  if (!isHighlyAvailable(vm)) {
    const setting = vm.failover === 'restart' ? '' : `${failover ?? 'off'}: `;
    const clause = failover === 'stay' ? 'and drains do not move it' : dataTie(vm);
    return `${setting}it waits for its host${clause ? `, ${clause}` : ''}`;
  }
  const grace = hostLossGraceSeconds ? `, ${formatSpan(hostLossGraceSeconds * 1000)} after its lease ends` : '';
  const replica = maxLossSeconds ? `, if its replica is at most ${formatSpan(maxLossSeconds * 1000)} old` : '';
  return `restart elsewhere${grace}${replica}`;
}
