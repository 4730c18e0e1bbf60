/** Connects the guests that run away from their origin. Its links and tables stay when n3xd ends. */

import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describeError } from '@n3x/core/base/errors';
import { DEFAULT_VLAN_MTU, vxlanRoom } from '@n3x/core/model/network/network-limits';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { Cable, Connections } from '@n3x/core/ports/needs';
import { mkdir, rm, writeFile } from '../../base/disk.ts';
import type { Exec } from '../../base/exec.ts';
import { readIfThere, unlessMissing } from '../../base/files.ts';
import { familyOf } from '../network/addresses.ts';
import { arping } from '../network/arping.ts';
import { keepNetworkdAway, keepNetworkdFrom } from '../network/networkd.ts';
import { batch, call, run } from '../network/programs.ts';
import { removalScript, savedPath, saveTables } from '../network/saved-tables.ts';
import { LinkPlan } from './carried-links.ts';
import { CARRIED_TABLE, carriedTables } from './carried-tables.ts';
import { type Kernel, readKernel } from './host-links.ts';

const REMOVE_TABLES = removalScript('bridge', CARRIED_TABLE) + removalScript('inet', CARRIED_TABLE);

/** A new gateway announces itself this often, once a second. */
const ANNOUNCEMENTS = 5;
const DISCARD_PORT = 9;

export interface ConnectorOptions {
  readonly exec: Exec;
  readonly journal: Pick<JournalPort, 'log'>;
  /** That of n3xd's socket. */
  readonly directory: string;
  /** The alias of its links. */
  readonly mark: string;
}

/** The largest packet of a guest that fits into one of this host's own. */
function pathMtuOf({ links }: Kernel, { local = '', pathMtu }: Connections): number {
  const link = [...links.values()].find(({ addr_info }) => addr_info?.some((one) => one.local === local));
  return vxlanRoom(pathMtu ?? link?.mtu ?? DEFAULT_VLAN_MTU, local);
}

/** Makes the kernel ask for a guest's MAC from each address of its gateway. That question tells the guest the gateway's MAC. */
async function greet(exec: Exec, link: string, greetings: NonNullable<Cable['greetings']>): Promise<void> {
  for (let count = 0; count < ANNOUNCEMENTS; count++) {
    for (const { from, to } of greetings) {
      // The kernel asks only for a neighbour that it does not know.
      await run(exec, ['ip', '-6', 'neighbour', 'flush', 'to', to, 'dev', link]);
      await using socket = createSocket('udp6').unref();
      await once(socket.bind(0, `${from}%${link}`), 'listening');
      // A guest that does not run yet has nothing to forget.
      socket.send('', DISCARD_PORT, `${to}%${link}`, () => undefined);
      await sleep(1_000 / greetings.length, undefined, { ref: false });
    }
  }
}

export class Connector {
  readonly #options: ConnectorOptions;
  readonly #tablesFile: string;
  /** Has a line for each altname that n3xd has added. */
  readonly #altnamesFile: string;
  /** The cables behind which guests have been told this host's MAC, each with its other end. */
  #announced = new Set<string>();

  constructor(options: ConnectorOptions) {
    this.#options = options;
    this.#tablesFile = savedPath(options.directory, 'carried.nft');
    this.#altnamesFile = join(options.directory, 'altnames');
  }

  /** Whether the host has anything of it. It starts no program. */
  async hasTraces(): Promise<boolean> {
    return ((await readIfThere(this.#tablesFile)) ?? (await readIfThere(this.#altnamesFile))) !== undefined;
  }

  /** Changes what differs. Returns the kernel's state afterwards, and the failures by tap or link. */
  async keep(before: Kernel, wanted: Connections): Promise<{ kernel: Kernel; problems: Record<string, string> }> {
    const { exec, mark } = this.#options;
    const problems: Record<string, string> = {};
    const attempt = (subjects: readonly string[], work: Promise<unknown>) =>
      work.then(
        () => true,
        (error: unknown) => {
          for (const subject of subjects) problems[subject] ??= describeError(error);
          return false;
        },
      );
    const taps = wanted.cables.map(({ tap }) => tap);
    const { stale } = new LinkPlan(before, wanted, mark);
    // A link may have gone meanwhile.
    if (stale.length > 0)
      await call(exec, ['ip', '-force', '-batch', '-'], stale.map((name) => `link delete dev ${name}\n`).join(''));
    let kernel = stale.length > 0 ? await readKernel(exec) : before;
    // No cable exists without its rules.
    const hasTables = await attempt(taps, this.#keepTables(kernel, wanted));
    if (wanted.cables.length > 0) await keepNetworkdAway(exec);
    await keepNetworkdFrom(
      exec,
      wanted.plugs.map(({ tap }) => tap),
    );
    const steps = new LinkPlan(kernel, wanted, mark).steps.filter(
      ({ subject }) => hasTables || !taps.includes(subject),
    );
    for (const { subject, ip, bridge = [] } of steps)
      await attempt(
        [subject],
        batch(exec, ['ip'], ip).then(() => batch(exec, ['bridge'], bridge)),
      );
    await attempt(
      wanted.altnames.map(({ name }) => name),
      this.#keepAltnames(kernel, wanted),
    );
    if (steps.length > 0) kernel = await readKernel(exec);
    await attempt(taps, this.#forward(wanted));
    this.#announce(kernel, wanted);
    return { kernel, problems };
  }

  async #keepTables(kernel: Kernel, wanted: Connections): Promise<void> {
    const { exec } = this.#options;
    const saved = await readIfThere(this.#tablesFile);
    const text =
      wanted.cables.length === 0 ? undefined : REMOVE_TABLES + carriedTables(wanted, pathMtuOf(kernel, wanted));
    const hasTable = async (family: string) =>
      (await call(exec, ['nft', '--terse', 'list', 'chain', family, CARRIED_TABLE, 'from'])).code === 0;
    if (text === saved && (text === undefined || ((await hasTable('bridge')) && (await hasTable('inet'))))) return;
    await run(exec, ['nft', '-f', '-'], text ?? REMOVE_TABLES);
    await saveTables(this.#tablesFile, text);
  }

  async #keepAltnames({ links }: Kernel, { altnames }: Connections): Promise<void> {
    const lines = altnames.map(({ link, name }) => `dev ${link} altname ${name}`);
    const added = (await readIfThere(this.#altnamesFile))?.split('\n') ?? [];
    const present = [...links].flatMap(([link, { altnames: names = [] }]) =>
      names.map((name) => `dev ${link} altname ${name}`),
    );
    const stale = added.filter((line) => !lines.includes(line) && present.includes(line));
    const missing = lines.filter((line) => !present.includes(line));
    const own = lines.filter((line) => added.includes(line) || missing.includes(line));
    await batch(
      this.#options.exec,
      ['ip'],
      stale.map((line) => `link property del ${line}`),
    );
    if (own.length === 0) return await rm(this.#altnamesFile, { force: true });
    if (own.join() === added.join() && missing.length === 0) return;
    await mkdir(dirname(this.#altnamesFile), { recursive: true, mode: 0o755 });
    await writeFile(this.#altnamesFile, own.join('\n'));
    await batch(
      this.#options.exec,
      ['ip'],
      missing.map((line) => `link property add ${line}`),
    );
  }

  /** Lets the links that take the place of a gateway route. One without an address answers for whatever its guest asks. */
  async #forward({ cables, bridges }: Connections): Promise<void> {
    const links = [
      ...cables.flatMap(({ name, routed }) => (routed?.forwards === true ? { name, ...routed } : [])),
      ...bridges.flatMap(({ name, gateway }) => (gateway === undefined ? [] : { name, ...gateway })),
    ];
    for (const { name, addresses, routes = [] } of links) {
      const needsProxy = routes.length > 0 && addresses.every((one) => familyOf(one) === 'ipv6');
      for (const setting of needsProxy ? ['forwarding', 'proxy_arp'] : ['forwarding']) {
        const file = `/proc/sys/net/ipv4/conf/${name}/${setting}`;
        if ((await readIfThere(file))?.trim() === '0') await unlessMissing(writeFile(file, '1'));
      }
    }
  }

  /** Tells running guests that this host has become their gateway. The guest's host may learn that a little later. */
  #announce({ links }: Kernel, { cables }: Connections): void {
    const { exec, journal, mark } = this.#options;
    const before = this.#announced;
    this.#announced = new Set();
    const targets = new Map<string, string>();
    const warn = (error: unknown) => journal.log('warn', 'network.notAnnounced', { message: describeError(error) });
    for (const { name, bridge = name, remote, gateway, hasGateway, greetings = [] } of cables) {
      if (!hasGateway || links.get(name)?.ifalias !== mark) continue;
      const key = `${name} ${bridge} ${remote}`;
      this.#announced.add(key);
      if (before.has(key)) continue;
      if (gateway !== undefined) targets.set(bridge, gateway);
      greet(exec, bridge, greetings).catch(warn);
    }
    for (const [link, address] of targets)
      arping(exec, ['-U', '-c', `${ANNOUNCEMENTS}`, '-I', link, address]).catch(warn);
  }
}
