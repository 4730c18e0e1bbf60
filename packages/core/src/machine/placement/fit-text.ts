/** Describes why a VM does not fit on a host, and what would make it fit. */

import type { TakeOverObstacle } from '../../model/mirror/mirror.ts';
import { lacksText, waysOutText } from '../../model/needs/setup-text.ts';
import { formatSizeMib } from '../../model/quantity.ts';
import { unusedText } from '../volume/unused-text.ts';
import type { Misfit } from './fit.ts';

/** An amount of memory or disk, like `5.5G` or `nothing`. */
function amountText(mib: number): string {
  if (mib <= 0) return 'nothing';
  return mib > 1024 && mib % 1024 !== 0 ? `${(mib / 1024).toFixed(1)}G` : formatSizeMib(mib);
}

function zoneSuffix({ per, zone }: Misfit & { rule: 'limit' }): string {
  return per === 'host' ? '' : zone === '' ? ' among the hosts without a zone' : ` in its zone ${zone}`;
}

/**
 * The explanation and the remedy for each reason why a host cannot open a mirrored volume. `owner` is the host that has
 * the volume now, and the peer is the host that keeps its second image.
 */
const MIRROR_GAP_TEXTS: Readonly<
  Record<TakeOverObstacle, { readonly why: string; remedy(host: string, owner: string): string }>
> = {
  filling: { why: 'cannot yet open', remedy: (_, owner) => `wait until ${owner} has filled the volume` },
  pool: { why: 'lacks the pool of', remedy: (host) => `give ${host} that pool` },
  peer: { why: 'is not the peer of', remedy: (host) => `make ${host} the peer with n3xctl volume replace-peer` },
  behind: { why: 'has an outdated image of', remedy: (host, owner) => `let ${host} catch up with ${owner}` },
};

function dataText({ volume, others, on, gap }: Misfit & { rule: 'data' }): string {
  const volumes = others === undefined ? `volume ${volume}` : 'volumes';
  if (gap !== undefined) return `${MIRROR_GAP_TEXTS[gap].why} its mirrored ${volumes}`;
  return `does not have its ${volume === '' ? 'data' : volumes}, which ${others === undefined ? 'is' : 'are'} on ${on}`;
}

/** Why a VM does not fit, as text to follow the host's name: `has 6G of memory free of 8G`. */
export function describeMisfit(misfit: Misfit): string {
  switch (misfit.rule) {
    case 'pinned':
      return `is not ${misfit.to}, the one host it may run on`;
    case 'joining':
      return 'is still joining';
    case 'leaving':
      return 'is leaving the cluster';
    case 'unreachable':
      return 'is not reachable';
    case 'restarting':
      return 'is restarting its n3xd';
    case 'cordoned':
      return 'is cordoned';
    case 'unreported':
      return 'has not reported its resources yet';
    case 'taken':
      return `has a microVM ${misfit.name} that another cluster or another host left there`;
    case 'fence':
      return `has no working fencing watchdog: ${misfit.why}`;
    case 'labels':
      return `lacks the label${misfit.missing.length > 1 ? 's' : ''} ${misfit.missing.join(', ')}`;
    case 'system':
      if (misfit.emulation === 'lacking') return `is ${misfit.has}, and its Nix cannot build for ${misfit.needed}`;
      return `is ${misfit.has}, not ${misfit.needed}`;
    case 'features':
      return `lacks the feature${misfit.missing.length > 1 ? 's' : ''} ${misfit.missing.join(', ')}`;
    case 'qemu':
      return `lacks ${misfit.lacks}`;
    case 'needs':
      return lacksText(misfit.lacks);
    case 'network':
      if (misfit.network === undefined) return `cannot connect the VM: ${misfit.why}`;
      return `cannot connect VMs to network ${misfit.network}: ${misfit.why}`;
    case 'vcpu':
      return `has ${Math.max(0, misfit.free)} vcpu free of ${misfit.capacity}`;
    case 'memory':
      return `has ${amountText(misfit.free)} of memory free of ${amountText(misfit.capacity)}`;
    case 'data':
      return dataText(misfit);
    case 'pool':
      return misfit.failure === undefined
        ? `has no pool ${misfit.pool}, only ${misfit.has.join(', ')}`
        : `cannot use its pool ${misfit.pool}: ${misfit.failure}`;
    case 'snapshots':
      return `cannot replicate a running VM from its pool ${misfit.pool} on ${misfit.backend}`;
    case 'disk': {
      const copies =
        misfit.copies === undefined
          ? ''
          : `, where full copies of the snapshots take ${amountText(misfit.copies)} more`;
      return `has ${amountText(misfit.free)} free of ${amountText(misfit.capacity)} in its pool ${misfit.pool}${copies}${unusedText(misfit.unused ?? [])}`;
    }
    case 'apart':
      return misfit.asked
        ? `has a VM with ${misfit.label}, which it keeps apart from`
        : `has a VM that keeps apart from ${misfit.label}`;
    case 'near':
      return `has no VM with ${misfit.label}`;
    case 'limit':
      return `has ${misfit.max} or more VMs with ${misfit.label}${zoneSuffix(misfit)} already`;
    case 'hostPort':
      return `has port ${misfit.port} in use by ${misfit.usedBy}`;
    case 'device':
      return `has no device ${misfit.device}`;
    case 'claim':
      return `has device ${misfit.device} ${misfit.isLeaving ? 'still ' : ''}in use by ${misfit.usedBy}`;
  }
}

/**
 * Whether stopped VMs hold vCPUs or memory that the VM could use. Only the rules `vcpu` and `memory` have `stopped`.
 */
export function isHeldByStopped(misfit: Misfit): boolean {
  return 'stopped' in misfit && misfit.stopped > 0 && misfit.needed <= misfit.capacity;
}

/** Like {@link describeMisfit}, and adds how much stopped VMs hold. */
export function explainMisfit(misfit: Misfit): string {
  const text = describeMisfit(misfit);
  if (!('stopped' in misfit && isHeldByStopped(misfit))) return text;
  return `${text} (stopped VMs hold ${misfit.rule === 'vcpu' ? misfit.stopped : amountText(misfit.stopped)})`;
}

/** The remedy for data that is on another host, `on`. An empty `volume` means data that n3x does not manage. */
function dataRemedy({ gap, on, volume }: Misfit & { rule: 'data' }, host: string): string {
  if (volume === '') return `run it on ${on}, and make its data volumes there with \`n3xctl volume adopt\``;
  return gap === undefined ? `migrate it to ${host}` : MIRROR_GAP_TEXTS[gap].remedy(host, on);
}

/** What would make the VM fit on the host with this name: `free 2G of memory on n1`. */
export function remedy(misfit: Misfit, host: string): string {
  if ('stopped' in misfit && isHeldByStopped(misfit)) {
    const lacking = misfit.needed - misfit.free;
    const amount = misfit.rule === 'vcpu' ? `${lacking} vcpu` : `${amountText(lacking)} of memory`;
    return `free ${amount} on ${host}, as with n3xctl cluster set reserve-stopped=off or vm update --no-reserve`;
  }
  switch (misfit.rule) {
    case 'pinned':
      return `let it run on ${host} too`;
    case 'joining':
      return `wait until ${host} has joined`;
    case 'leaving':
      return `join ${host} again`;
    case 'unreachable':
      return `bring ${host} back`;
    case 'restarting':
      return `wait until n3xd is back on ${host}`;
    case 'cordoned':
      return `uncordon ${host}`;
    case 'unreported':
      return `wait for the first report of ${host}`;
    case 'taken':
      return `adopt the microVM ${misfit.name} of ${host}, or clean it up there`;
    case 'fence':
      return `repair the fencing watchdog of ${host}, or create the VM with --failover off`;
    case 'labels':
      return `give ${host} the label${misfit.missing.length > 1 ? 's' : ''} ${misfit.missing.join(', ')}`;
    case 'system':
      if (misfit.emulation === 'lacking')
        return `add "${misfit.needed}" to boot.binfmt.emulatedSystems on ${host}, and restart its n3xd`;
      return `add a host of ${misfit.needed}${misfit.emulation === 'unasked' ? ', or give the VM --emulate' : ''}`;
    case 'features':
      return `give ${host} the feature${misfit.missing.length > 1 ? 's' : ''} ${misfit.missing.join(', ')}`;
    case 'needs':
      return waysOutText(misfit.lacks, host);
    case 'qemu':
    case 'network':
      // `wayOut` is the advice that came with the problem.
      return `${misfit.wayOut} on ${host}`;
    case 'vcpu':
      return misfit.needed > misfit.capacity
        ? `ask for ${misfit.needed - misfit.capacity} vcpu less, or raise overcommit.vcpu in the configuration of ${host}`
        : `free ${misfit.needed - misfit.free} vcpu on ${host}, or raise overcommit.vcpu in its configuration`;
    case 'memory':
      return misfit.needed > misfit.capacity
        ? `ask for ${amountText(misfit.needed - misfit.capacity)} of memory less, or add a larger host`
        : `free ${amountText(misfit.needed - misfit.free)} of memory on ${host}`;
    case 'data':
      return dataRemedy(misfit, host);
    case 'pool':
      return misfit.failure === undefined
        ? `give ${host} a pool ${misfit.pool}`
        : `repair the pool ${misfit.pool} of ${host}`;
    case 'snapshots':
      return `put the pool ${misfit.pool} of ${host} on XFS, btrfs, ZFS or LVM thin, or remove --max-loss`;
    case 'disk':
      // The volumes alone would fit, but not with the full copies of their snapshots.
      if (misfit.copies !== undefined && misfit.needed - misfit.copies <= misfit.free) {
        return `delete ${amountText(misfit.needed - misfit.free)} of its snapshots, or free that in the pool ${misfit.pool} on ${host}`;
      }
      return misfit.needed > misfit.capacity
        ? `ask for volumes ${amountText(misfit.needed - misfit.capacity)} smaller, or enlarge the pool ${misfit.pool}`
        : `free ${amountText(misfit.needed - misfit.free)} of the pool ${misfit.pool} on ${host}`;
    case 'apart':
      return misfit.asked
        ? `move the VM with ${misfit.label} off ${host}`
        : `move the VM that keeps apart from ${misfit.label} off ${host}`;
    case 'near':
      return `place a VM with ${misfit.label} on ${host}`;
    case 'limit':
      return `move a VM with ${misfit.label} ${misfit.per === 'host' ? `off ${host}` : `out of the zone of ${host}`}`;
    case 'hostPort':
      return `free port ${misfit.port} on ${host}`;
    case 'device':
      return `map the device ${misfit.device} on ${host}`;
    case 'claim':
      return misfit.isLeaving
        ? `wait until ${host} has released the device ${misfit.device}`
        : `take the device ${misfit.device} from its VM on ${host}, as with vm update --remove-device`;
  }
}
