/** MAC addresses that users choose. n3xctl checks them without loading a schema. */

/** The start of the MACs that n3x gives to guests and to its bridges. */
export const OWN_MAC_PREFIX = '02:6e:';

/**
 * Normalises a MAC to lower case with colons, as specs and the firewall write it. Other programs also use capitals and
 * dashes.
 */
export function normaliseMac(mac: string): string {
  return mac.toLowerCase().replaceAll('-', ':');
}

/** Why an interface cannot have this MAC; undefined when it can. */
export function macProblem(mac: string): string | undefined {
  if (!/^[0-9a-f]{2}(?::[0-9a-f]{2}){5}$/.test(mac)) return 'a MAC is like 52:54:00:12:ab:cd';
  if (Number.parseInt(mac.slice(0, 2), 16) % 2 === 1) return 'a MAC with an odd first byte is for multicast';
  if (mac === '00:00:00:00:00:00') return 'a MAC cannot be all zeros';
  return mac.startsWith(OWN_MAC_PREFIX) ? `MACs that begin with ${OWN_MAC_PREFIX} are reserved for n3x` : undefined;
}
