/**
 * Formats the sources that guests are built from (nixpkgs and microvm.nix), for events, n3xctl and the web UI. A "pin"
 * is a flake reference (`ref`) with the revision (`locked`) and the store path (`stored`) that it resolved to.
 */

import { firstFew } from '../../base/first-few.ts';
import type { Pin, SourceRole } from '../vm/built.ts';
import type { ClusterSources, SourceRefs } from './sources.ts';

/** What people call the sources. */
export const SOURCE_NAMES: Readonly<Record<SourceRole, string>> = { nixpkgs: 'nixpkgs', microvm: 'microvm.nix' };

/** Returns the `lastModified` of a flake reference in seconds since 1970, if it has one. */
function lastModifiedOf(ref: string): number | undefined {
  const seconds = Number(/[?&]lastModified=(\d{1,11})(?:&|$)/.exec(ref)?.[1] ?? 0);
  return seconds === 0 ? undefined : seconds;
}

/** Formats a time in seconds since 1970 as a UTC date, like `2026-08-02`. */
function utcDateText(seconds: number): string {
  let year = 1970;
  let month = 0;
  let day = Math.floor(seconds / 86_400);
  for (;;) {
    const isLeap = year % 4 === 0 && (year % 100 !== 0 || year % 400 === 0);
    const days = [31, isLeap ? 29 : 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31][month] ?? 31;
    if (day < days) return [year, month + 1, day + 1].map((part) => String(part).padStart(2, '0')).join('-');
    day -= days;
    [year, month] = month === 11 ? [year + 1, 0] : [year, month + 1];
  }
}

/** A version in a few words: `6438090 of 2026-08-02`. Without a revision, it has the start of the store path's hash. */
export function revisionText({ ref, locked, stored }: Pin): string {
  const exact = stored ?? locked ?? ref;
  const shortRevision = /(?:[?&]rev=|\/)([0-9a-f]{7})[0-9a-f]{33}(?:[?&]|$)/.exec(exact)?.[1];
  const storeHash = /^path:\/nix\/store\/(\w{7})/.exec(exact)?.[1];
  const time = lastModifiedOf(exact);
  const text = shortRevision ?? (storeHash === undefined ? 'no fixed version' : `source ${storeHash}`);
  return time === undefined ? text : `${text} of ${utcDateText(time)}`;
}

/** The version of a pin, and where it came from. */
export function pinText(pin: Pin): string {
  return `${revisionText(pin)}, from ${pin.ref.replace(/^(path:[^?]*)\?.*/, '$1')}`;
}

/** The fields of a host that tell which sources it is configured with. */
interface ConfiguredHost {
  readonly name: string;
  readonly facts?: { readonly sources?: SourceRefs | undefined } | null | undefined;
}

/** Maximum number of hosts that a note names. */
const HOSTS_NAMED = 5;

/**
 * Returns a note that names the hosts whose configured source differs from the cluster's, as after a rollout. Undefined
 * if there are none.
 */
export function otherSourcesText(
  sources: ClusterSources | undefined,
  role: SourceRole,
  hosts: readonly ConfiguredHost[],
): string | undefined {
  const pin = sources?.[role]?.pin;
  if (pin === undefined) return undefined;
  const others = hosts.flatMap(({ name, facts }) => {
    const ref = facts?.sources?.[role];
    return ref === undefined || ref === pin.ref ? [] : [{ name, time: lastModifiedOf(ref) }];
  });
  if (others.length === 0) return undefined;
  const clusterTime = lastModifiedOf(pin.stored ?? pin.ref);
  const newer = others.filter(({ time }) => time !== undefined && clusterTime !== undefined && time > clusterTime);
  const named = (newer.length > 0 ? newer : others).map(({ name }) => name);
  const who = `${firstFew(named, HOSTS_NAMED)} ${named.length === 1 ? 'has' : 'have'}`;
  // The cluster's source may have been chosen on purpose, so only a newer one comes with advice.
  if (newer.length === 0) return `${who} another ${SOURCE_NAMES[role]}, which guests do not use`;
  return `${who} a newer ${SOURCE_NAMES[role]}: \`n3xctl cluster update-sources\` there gives it to new builds`;
}
