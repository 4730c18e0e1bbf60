/** What a guest says about itself, as text for people. */
import type { GuestReport } from '@n3x/core/api/guest-routes';
import { formatBytes } from './memory.ts';

function clockText(offsetMs: number): string {
  const seconds = (Math.abs(offsetMs) / 1000).toFixed(1);
  return seconds === '0.0' ? 'as on its host' : `${seconds}s ${offsetMs < 0 ? 'behind' : 'ahead of'} its host`;
}

function freeText({ freeBytes, totalBytes }: NonNullable<GuestReport['memory']>): string {
  return `${formatBytes(freeBytes)} free of ${formatBytes(totalBytes)}`;
}

/** The fields of `vm show` and of the page. */
export function reportFields(guest: GuestReport): [string, string | undefined][] {
  const { system, kernel, addresses, fileSystems, memory, rootKeys, clockOffsetMs } = guest;
  const keys = rootKeys?.map(
    ({ fingerprint, comment, isInSpec }) => `${comment || fingerprint}${isInSpec ? '' : ' (not in the spec)'}`,
  );
  return [
    ['Guest agent', guest.problem?.message ?? guest.agentVersion],
    ['Guest system', [system, kernel && `kernel ${kernel}`].filter(Boolean).join(', ')],
    ['Guest name', guest.hostName],
    ['Guest IPs', addresses?.map(({ address, prefix, link }) => `${address}/${prefix} on ${link}`).join(', ')],
    ['Guest disks', fileSystems?.map((one) => `${one.mountPoint} ${freeText(one)}`).join(', ')],
    ['Guest memory', memory && freeText(memory)],
    ['Guest clock', clockOffsetMs === undefined ? undefined : clockText(clockOffsetMs)],
    ['Keys of root', keys && (keys.join(', ') || 'none')],
  ];
}
