/** Two containers on a network without a way out: a proxy, and the world with pebble, name servers and web services. */
import { mkdir, readFile, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { until } from '../../e2e/until.ts';
import { Container } from '../container.ts';
import { Host } from '../host.ts';
import { CHECKOUT, type Files, makeRoot, PACKAGE, unitFiles } from '../host-root.ts';
import type { Lab } from '../lab.ts';
import { must } from '../run-command.ts';

/** Addresses of the containers. */
export const WORLD = '10.77.0.1';
export const PROXY = '10.77.0.2';
/** Further addresses of the world, for the members of a set. */
export const MEMBERS = ['10.77.0.11', '10.77.0.12'] as const;
/** The password of the DNS provider. */
export const PASSWORD = 'only-in-the-secret';
/** Time limit of each wait in ms. */
export const PATIENCE_MS = 180_000;

const SERVER = `${PACKAGE}/lib/node ${PACKAGE}/lib/n3x/tests/hosts/proxy/server.mjs proxy:${PASSWORD}`;
const CURL = ['curl', '-sS', '--max-time', '30'] as const;
const PEBBLE = {
  listenAddress: ':14000',
  managementListenAddress: ':15000',
  httpPort: 80,
  tlsPort: 443,
  certificate: '/srv/ca.test/cert.pem',
  privateKey: '/srv/ca.test/key.pem',
};

const service = (command: string, more = '') => `[Service]\nExecStart=${command}\n${more}\n`;

async function boot(lab: Lab, name: string, address: string, files: Files, fill?: (root: string) => Promise<void>) {
  const root = join(lab.place.directory, name);
  const units = Object.keys(files).flatMap((path) => /[^/]+\.service$/.exec(path) ?? []);
  const identity = { name, address, machineId: address.replaceAll('.', '').padStart(32, '0') };
  const hosts = { 'etc/hosts': `127.0.0.1 localhost\n${WORLD} ca.test\n` };
  await makeRoot(root, identity, { ...files, ...hosts }, ['systemd-networkd.service', ...units]);
  await must(['cp', '-al', join(lab.place.directory, 'programs'), join(root, 'opt/web')]);
  await fill?.(root);
  const host = new Host(name, lab.place, new Container(name, lab.place));
  await host.boot();
  return host;
}

/** The containers. They end with their lab. */
export class Scene {
  readonly world: Host;
  readonly #lab: Lab;
  #proxy: Host | undefined;
  #boots = 0;

  private constructor(lab: Lab, world: Host) {
    this.#lab = lab;
    this.world = world;
  }

  /** Boots the world. The first run downloads its programs. */
  static async start(lab: Lab): Promise<Scene> {
    const programs = join(CHECKOUT, 'node_modules/.n3x-programs/web');
    await must(['sh', join(import.meta.dirname, 'programs.sh'), programs], { timeoutMs: 900_000 });
    await must(['cp', '-a', programs, join(lab.place.directory, 'programs')]);
    const world = await boot(lab, 'world', WORLD, {
      'srv/pebble.json': JSON.stringify({ pebble: PEBBLE }),
      'srv/names': '',
      ...unitFiles({
        'server.service': service(SERVER),
        'names.service': service('dnsmasq -k --no-resolv --no-hosts --local=/n3x.internal/ --addn-hosts=/srv/names'),
        'domains.service': service(`/opt/web/bin/pebble-challtestsrv -defaultIPv4 ${PROXY} -defaultIPv6= -doh=`),
        'pebble.service': service(
          '/opt/web/bin/pebble -config pebble.json -dnsserver 127.0.0.1:8053',
          `ExecStartPre=/opt/web/bin/minica --domains ca.test
WorkingDirectory=/srv
StandardOutput=append:/srv/pebble.log
Environment=PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0`,
        ),
      }),
    });
    for (const member of MEMBERS) await world.must(['ip', 'address', 'add', `${member}/24`, 'dev', 'host0']);
    await until('pebble answers', PATIENCE_MS, () =>
      world.must([...CURL, '--cacert', '/srv/minica.pem', '-o', '/srv/root.pem', 'https://ca.test:15000/roots/0']),
    );
    return new Scene(lab, world);
  }

  /**
   * Replaces the proxy by one with a new root, which has the files of `system`, and another id for the user acme. With
   * `volume`, it takes over /var/lib/acme. Resolves when NixOS's orders have ended.
   */
  async restart(system: string, { volume = false, password = PASSWORD } = {}): Promise<Host> {
    const before = this.#proxy;
    const { directory } = this.#lab.place;
    await before?.powerOff();
    this.#boots += 1;
    const files = {
      'etc/sysusers.d/web.conf': `u acme ${700 + this.#boots}\nu nginx 600\nu systemd-resolve -\n`,
      'etc/ssl/certs/ca-certificates.crt': await readFile(join(directory, 'world/srv/minica.pem'), 'utf8'),
      'etc/resolv.conf': 'nameserver 127.0.0.53\n',
      'etc/systemd/resolved.conf': `[Resolve]\nDNS=${WORLD}\nFallbackDNS=\nLLMNR=no\nMulticastDNS=no\n`,
      'etc/tmpfiles.d/web.conf': `L /run/current-system/systemd - - - - /usr
d /run/n3x/secrets 0700
f /run/n3x/secrets/dns 0400 - - - HTTPREQ_ENDPOINT=http://${WORLD}:3000\\nHTTPREQ_USERNAME=proxy\\nHTTPREQ_PASSWORD=${password}
`,
      ...unitFiles({
        'server.service': service(SERVER),
        'resolved.service': service('/opt/web/bin/systemd-resolved', 'Type=notify\n[Unit]\nBefore=network.target'),
        // systemd's default, which the lab shortens.
        'acme-.service.d/wait.conf': '[Service]\nTimeoutStopSec=90s\n',
        'network-online.target.d/wait.conf': '[Unit]\nWants=systemd-networkd-wait-online.service\n',
      }),
    };
    const proxy = await boot(this.#lab, `proxy${this.#boots}`, PROXY, files, async (root) => {
      await must(['cp', '-aT', system, root]);
      const state = join(root, 'var/lib/acme');
      await (volume && before ? rename(join(directory, before.name, 'var/lib/acme'), state) : mkdir(state));
    });
    this.#proxy = proxy;
    await until('the orders have ended', PATIENCE_MS, async () => {
      return (await proxy.must(['systemctl', 'list-jobs', '--no-legend'])).trim() === '';
    });
    return proxy;
  }

  /** Gives the set `shop` these addresses. */
  async name(...addresses: readonly string[]): Promise<void> {
    await this.world.write({ 'srv/names': addresses.map((one) => `${one} shop.lan.n3x.internal\n`).join('') });
    await this.world.must(['systemctl', 'kill', '--signal=HUP', 'names']);
  }

  /** The proxy's answer to a client that trusts only pebble. Rejects without one. */
  get(url: string, ...options: readonly string[]): Promise<string> {
    return this.world.must([...CURL, '--cacert', '/srv/root.pem', '--connect-to', `::${PROXY}:`, ...options, url]);
  }

  /** What pebble has counted so far. */
  async counts(): Promise<Record<'accounts' | 'orders' | 'certificates', number>> {
    const log = await this.world.read('srv/pebble.log');
    const count = (text: string) => log.split(text).length - 1;
    return {
      accounts: count('accounts in memory'),
      orders: count('Added order'),
      certificates: count('Issued certificate'),
    };
  }
}
