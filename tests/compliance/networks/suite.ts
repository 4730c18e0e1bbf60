/** What every implementation of the networks port must do. `tests/hosts/networks/rules.test.ts` runs it with the real kernel. */
import {
  type AllowedTraffic,
  type GuestLink,
  type HostNetwork,
  type HostNetworks,
  NO_NETWORKS,
} from '@n3x/core/ports/networks';
import type { Test } from 'tap';

/** The network of the suite. */
export const LAN: HostNetwork = {
  name: 'lan',
  createdIndex: 5,
  carrier: { kind: 'vxlan', id: 42 },
  mtu: 1450,
  subnets: ['10.7.0.0/24'],
  own: ['10.7.0.101/24'],
  gateways: ['10.7.0.1/24'],
  guests: [],
  dns: [],
};

/** A host with two running guests. The second listens on ports 80 and 81. */
export interface NetworksSubject {
  readonly guests: readonly [GuestLink, GuestLink];
  keep(networks: HostNetworks): void;
  /** Waits until the port reports exactly these networks, without problems. */
  has(names: readonly string[]): Promise<void>;
  /** Whether the first guest reaches a port of the second. */
  connects(port: number): Promise<boolean>;
  lose(what: 'links' | 'tables'): Promise<unknown>;
  /** Rejects if the condition does not come to hold. */
  until(what: string, holds: () => Promise<boolean>): Promise<void>;
}

/** Runs the suite. The host ends without networks. */
export async function networksCompliance(t: Test, host: NetworksSubject): Promise<void> {
  const { guests } = host;
  const [a, b] = guests;
  const keep = (changes: Partial<HostNetwork>) =>
    host.keep({ ...NO_NETWORKS, networks: [{ ...LAN, guests, ...changes }] });
  const opens = (what: string, ...ports: number[]) => {
    const isRight = async (port: number) => (await host.connects(port)) === ports.includes(port);
    return t.resolves(
      host.until(what, async () => (await Promise.all([80, 81].map(isRight))).every(Boolean)),
      what,
    );
  };
  const rule = (port: number): AllowedTraffic => ({
    from: a.addresses,
    to: b.addresses,
    ports: [{ protocol: 'tcp', first: port, last: port }],
  });

  keep({});
  await host.has(['lan']);
  await opens('guests reach each other', 80, 81);
  keep({
    allowed: [
      { from: b.addresses, to: a.addresses, ports: undefined },
      { ...rule(80), from: [] },
    ],
  });
  await opens('rules for the other direction, or for nobody, open nothing');
  for (const port of [81, 82, 80]) keep({ allowed: [rule(port)] });
  await opens('the last order counts', 80);
  for (const what of ['links', 'tables'] as const) {
    await host.lose(what);
    await opens(`lost ${what} come back without an order`, 80);
  }
  keep({ guests: [a] });
  await opens('a guest that the host must not have is cut off');
  host.keep(NO_NETWORKS);
  await host.has([]);
}
