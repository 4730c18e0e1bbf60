/**
 * Reads the addresses that the firewall has recorded for guests on the host's own bridges. A sighting has the address
 * that DHCP has leased to one tap, and those that its guest has claimed by ARP.
 */
import { formatAddress } from '@n3x/core/model/network/ip';
import type { Sighting } from '@n3x/core/ports/networks';
import type { Exec } from '../../base/exec.ts';
import { CLAIMS, LEASES } from './lan-tables.ts';
import { run } from './programs.ts';
import { TABLE } from './tables.ts';

/** Maximum number of claims of one guest that count. */
const CLAIMS_MAX = 8;
const UNIT_MS: Readonly<Record<string, number>> = { h: 3_600_000, m: 60_000, s: 1000, ms: 1 };

/**
 * Reads an nftables set of (tap, address) pairs. Returns the addresses by tap, the one that expires last first, since
 * it was seen last.
 */
async function readAddressSet(exec: Exec, set: string): Promise<Map<string, string[]>> {
  const text = await run(exec, ['nft', 'list', 'set', 'bridge', TABLE, set]);
  const all = [...text.matchAll(/"([^"]+)" \. ([\w.]+)[^,"]* expires (\w+)/g)].map(
    ([, tap = '', value = '', left = '']) => ({
      tap,
      address: value.includes('.') ? value : formatAddress({ family: 'ipv4', value: BigInt(value) }),
      leftMs: [...left.matchAll(/(\d+)([a-z]+)/g)].reduce(
        (sum, [, count, unit = '']) => sum + Number(count) * (UNIT_MS[unit] ?? 0),
        0,
      ),
    }),
  );
  const byTap = Map.groupBy(
    all.sort((a, b) => b.leftMs - a.leftMs),
    ({ tap }) => tap,
  );
  return new Map([...byTap].map(([tap, own]) => [tap, own.map(({ address }) => address)]));
}

/** One sighting for each of these taps. */
export async function readSightings(exec: Exec, taps: readonly string[]): Promise<Sighting[]> {
  if (taps.length === 0) return [];
  const leases = await readAddressSet(exec, LEASES);
  const claims = await readAddressSet(exec, CLAIMS);
  return taps.map((tap) => {
    const leased = leases.get(tap)?.[0];
    return { tap, ...(leased && { leased }), claimed: (claims.get(tap) ?? []).slice(0, CLAIMS_MAX).sort() };
  });
}
