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

function isAlike(a: PairedInterface, b: PairedInterface): boolean {
  return attachmentOf(a) === attachmentOf(b);
}

function isUnchanged(a: PairedInterface, b: PairedInterface): boolean {
  return isAlike(a, b) && (['type', 'mac', 'ipv4', 'ipv6'] as const).every((field) => a[field] === b[field]);
}

/**
 * Pairs each new interface with an old one on the same network, bridge or link. Among several candidates, it prefers an
 * unchanged one, and then the one at the same position.
 */
export function pairInterfaces(old: readonly PairedInterface[], next: readonly PairedInterface[]): InterfacePairs {
  const pairs: (number | undefined)[] = next.map(() => undefined);
  for (const matches of [isUnchanged, isAlike]) {
    for (const mayShift of [false, true]) {
      for (const [at, entry] of next.entries()) {
        const fits = (one: PairedInterface, from: number) =>
          (mayShift || from === at) && !pairs.includes(from) && matches(one, entry);
        const from = pairs[at] ?? old.findIndex(fits);
        if (from >= 0) pairs[at] = from;
      }
    }
  }
  return pairs;
}

/** The pairs before command format 7, where an interface stays only at its position. */
export function pairByPosition(old: readonly PairedInterface[], next: readonly PairedInterface[]): InterfacePairs {
  return next.map((entry, at) => (old.some((one, from) => from === at && isAlike(one, entry)) ? at : undefined));
}
