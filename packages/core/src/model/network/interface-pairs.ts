/**
 * Pairs a VM's network interfaces before a spec change with those after it. A paired interface keeps its MAC and
 * addresses.
 */

/** An interface in an inline spec, or a network that a user's own flake is on. */
export type PairedInterface = Readonly<
  Partial<Record<'type' | 'network' | 'bridge' | 'link' | 'mac' | 'ipv4' | 'ipv6', string | undefined>>
>;

/** For each new position, the position that this interface had before. Undefined for a new interface. */
export type InterfacePairs = readonly (number | undefined)[];

function attachmentOf({ type, network, bridge, link }: PairedInterface): string {
  return network ?? `${type} ${bridge ?? link}`;
}

function hasSameAttachment(a: PairedInterface, b: PairedInterface): boolean {
  return attachmentOf(a) === attachmentOf(b);
}

function isUnchanged(a: PairedInterface, b: PairedInterface): boolean {
  return hasSameAttachment(a, b) && (['type', 'mac', 'ipv4', 'ipv6'] as const).every((field) => a[field] === b[field]);
}

/**
 * Pairs each new interface with an old one on the same network, bridge or link. Among several candidates, it prefers an
 * unchanged one, and then the one at the same position.
 */
export function pairInterfaces(old: readonly PairedInterface[], next: readonly PairedInterface[]): InterfacePairs {
  const pairs: (number | undefined)[] = next.map(() => undefined);
  // Four passes, from the strictest match to the loosest. A pair from an earlier pass stays.
  for (const matches of [isUnchanged, hasSameAttachment]) {
    for (const mayShift of [false, true]) {
      for (const [newPosition, entry] of next.entries()) {
        const isCandidate = (one: PairedInterface, from: number) =>
          (mayShift || from === newPosition) && !pairs.includes(from) && matches(one, entry);
        const from = pairs[newPosition] ?? old.findIndex(isCandidate);
        if (from >= 0) pairs[newPosition] = from;
      }
    }
  }
  return pairs;
}
