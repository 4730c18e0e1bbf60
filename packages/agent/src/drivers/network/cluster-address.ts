/**
 * Assigns the cluster's virtual IP to an interface of this host. The address has a lifetime, so the kernel removes it
 * even if n3xd is dead.
 */

import { describeError } from '@n3x/core/base/errors';
import { ADDRESS_BITS, type Address, parseAddress } from '@n3x/core/model/network/ip';
import type { JournalPort } from '@n3x/core/ports/journal';
import { bootMs } from '../../base/boot-clock.ts';
import type { Exec } from '../../base/exec.ts';
import { whatWentWrong } from '../system/units.ts';
import { arping } from './arping.ts';
import { LINK_PREFIX, linksSchema } from './links.ts';
import { run } from './programs.ts';

const CALL_TIMEOUT_MS = 5_000;
/** Delays in ms after which the address is announced again, because neighbours may miss one announcement. */
const REANNOUNCE_MS = [1_000, 5_000];

/** Whether both addresses are in the same subnet. */
function shareSubnet(a: Address, b: Address | undefined, prefix: number): boolean {
  if (b?.family !== a.family) return false;
  const hostBits = BigInt(ADDRESS_BITS[a.family] - prefix);
  return a.value >> hostBits === b.value >> hostBits;
}

/** The interface whose subnet has the address. Rejects if the host has no such interface. */
async function deviceFor(exec: Exec, text: string): Promise<string> {
  const address = parseAddress(text);
  const links = linksSchema.parse(JSON.parse(await run(exec, ['ip', '-json', 'address', 'show'])));
  for (const { ifname = '', addr_info = [] } of links) {
    if (address === undefined || ifname.startsWith(LINK_PREFIX)) continue;
    for (const { local = '', prefixlen = 0 } of addr_info) {
      if (local !== text && shareSubnet(address, parseAddress(local), prefixlen)) return ifname;
    }
  }
  throw new Error('no interface of this host is in the same subnet');
}

/**
 * Returns why this host could not take a new virtual IP, or undefined if it could. For IPv4, it checks by ARP that no
 * other machine uses the address.
 */
export async function addressProblem(exec: Exec, address: string): Promise<string | undefined> {
  try {
    const device = await deviceFor(exec, address);
    const [mac] = address.includes(':') ? [] : await arping(exec, ['-D', '-c', '1', '-I', device, address]);
    return mac === undefined ? undefined : `machine ${mac} already uses that address`;
  } catch (error) {
    return describeError(error);
  }
}

/** Keeps the cluster's virtual IP on this host, while the host holds it. */
export class ClusterAddress {
  readonly #exec: Exec;
  readonly #journal: Pick<JournalPort, 'log'>;
  #wanted: { readonly address: string; readonly untilMs: number } | undefined;
  #working = false;
  /** The address that is currently assigned, and its interface. */
  #assigned: { readonly address: string; readonly device: string } | undefined;
  #lastProblem = '';

  constructor(exec: Exec, journal: Pick<JournalPort, 'log'>) {
    this.#exec = exec;
    this.#journal = journal;
  }

  /**
   * Assigns the address to this host until `untilMs` on the boot clock. A time in the past removes it. Of overlapping
   * calls, the last one counts. See `NetworkPort.assignAddress`.
   */
  async assignAddress(address: string, untilMs: number): Promise<void> {
    this.#wanted = { address, untilMs };
    if (this.#working) return;
    this.#working = true;
    try {
      while (this.#wanted !== undefined) {
        const next = this.#wanted;
        this.#wanted = undefined;
        const problem = await this.#apply(next.address, next.untilMs).then(() => '', describeError);
        if (problem !== '' && problem !== this.#lastProblem) {
          this.#journal.log('warn', 'network.noClusterAddress', { address: next.address, message: problem });
        }
        this.#lastProblem = problem;
      }
    } finally {
      this.#working = false;
    }
  }

  async #apply(address: string, untilMs: number): Promise<void> {
    const bits = address.includes(':') ? 128 : 32;
    const device = this.#assigned?.address === address ? this.#assigned.device : await deviceFor(this.#exec, address);
    // Rounded down: the kernel must not keep the address beyond `untilMs`.
    const seconds = Math.floor((untilMs - bootMs()) / 1000);
    if (seconds < 1) {
      this.#assigned = undefined;
      // Ignore a failure, because the address may have expired already.
      await this.#exec(['ip', 'address', 'delete', `${address}/${bits}`, 'dev', device], {
        timeoutMs: CALL_TIMEOUT_MS,
      });
      return;
    }
    // A preferred lifetime of 0 keeps the host from using the address as the source of its own connections.
    const lifetime = ['valid_lft', String(seconds), 'preferred_lft', '0'];
    const nodad = bits === 128 ? ['nodad'] : [];
    await this.#run(['ip', 'address', 'replace', `${address}/${bits}`, 'dev', device, ...nodad, ...lifetime]);
    if (this.#assigned?.address === address) return;
    this.#assigned = { address, device };
    this.#journal.log('info', 'network.clusterAddress', { address, device });
    void this.#announce(address, device);
    for (const delayMs of REANNOUNCE_MS) setTimeout(() => void this.#announce(address, device), delayMs).unref();
  }

  /**
   * Announces the address by gratuitous ARP. Otherwise the neighbours keep sending to the previous host for minutes.
   */
  async #announce(address: string, device: string): Promise<void> {
    if (this.#assigned?.address !== address || address.includes(':')) return;
    await arping(this.#exec, ['-U', '-c', '1', '-I', device, address]).catch((error) =>
      this.#journal.log('warn', 'network.notAnnounced', { address, message: describeError(error) }),
    );
  }

  async #run(argv: readonly [string, ...string[]]): Promise<string> {
    const result = await this.#exec(argv, { timeoutMs: CALL_TIMEOUT_MS });
    if (result.code !== 0) throw new Error(`${argv[0]}: ${whatWentWrong(result)}`);
    return result.stdout;
  }
}
