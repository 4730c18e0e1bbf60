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

/** A smaller clock offset is shown only with `wide`. */
const CLOCK_TOLERANCE_MS = 2000;

/**
 * The fields of `vm show` and of the web UI. Without `wide`, the agent, the clock and the keys show only if something
 * is amiss.
 */
export function reportFields(guest: GuestReport, wide = true): [string, string | undefined][] {
  const { system, kernel, addresses, fileSystems, memory, rootKeys, clockOffsetMs } = guest;
  const keys = rootKeys?.map(
    ({ fingerprint, comment, isInSpec }) => `${comment || fingerprint}${isInSpec ? '' : ' (not in the spec)'}`,
  );
  const ifWide = (text: string | undefined, showAnyway = false) => (wide || showAnyway ? text : undefined);
  const isClockWrong = Math.abs(clockOffsetMs ?? 0) >= CLOCK_TOLERANCE_MS;
  return [
    ['Guest agent', guest.problem?.message ?? ifWide(guest.agentVersion)],
    ['Guest system', [system, kernel && `kernel ${kernel}`].filter(Boolean).join(', ')],
    ['Guest name', ifWide(guest.hostName)],
    ['Guest IPs', addresses?.map(({ address, prefix, link }) => `${address}/${prefix} on ${link}`).join(', ')],
    ['Guest disks', fileSystems?.map((one) => `${one.mountPoint} ${freeText(one)}`).join(', ')],
    ['Guest memory', memory && freeText(memory)],
    ['Guest clock', clockOffsetMs === undefined ? undefined : ifWide(clockText(clockOffsetMs), isClockWrong)],
    [
      'Keys of root',
      ifWide(
        keys && (keys.join(', ') || 'none'),
        rootKeys?.some(({ isInSpec }) => !isInSpec),
      ),
    ],
  ];
}
