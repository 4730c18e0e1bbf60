/** What can go wrong on hosts with a real systemd, drawn from a seed, and how each is brought about. */
import type { Random } from '@n3x/core/base/random';
import { until } from '../e2e/until.ts';
import { drawRound, pick, type Round, type Target } from '../lab/fault.ts';
import type { Stage } from '../lab/stage.ts';
import { allWell, type VmSeen } from '../lab/well.ts';
import type { Host } from './host.ts';
import { LAB_ADDRESS, type Lab } from './lab.ts';
import { joinAgain } from './reinstall.ts';
import { digestOf } from './vm.ts';

/** In words. */
const WHAT = {
  stop: 'systemctl stop n3xd',
  kill: 'kill -9 of n3xd',
  freeze: 'n3xd hangs',
  reload: 'n3xd hangs, then systemctl daemon-reload',
  restart: 'systemctl restart n3xd',
  upgrade: 'n3xd restarted from another build',
  switch: 'n3xd stopped, given another unit and started, as by nixos-rebuild switch',
  clean: '/run/n3x removed, then n3xd hangs',
  unplug: 'cable out',
  mtu: 'large packets lost',
  address: 'another address',
  reboot: 'reboot',
  off: 'powered off in order',
  crash: 'power cut',
  reinstall: 'reinstalled, its disk with VMs kept',
} as const;
type Kind = keyof typeof WHAT;
const KINDS = Object.keys(WHAT) as [Kind, ...Kind[]];
/** Those that are over once they have come about. */
const BRIEF: ReadonlySet<Kind> = new Set(['kill', 'restart', 'upgrade', 'address', 'reboot', 'reinstall']);

export interface HostFault {
  readonly kind: Kind;
  readonly target: Target;
  readonly forMs: number;
}

/** Short enough for leases to last; and from just before they end until VMs run elsewhere. */
const SHORT_MS = 3_000;
const LONG_MS = 5_000;
const LONGEST_MS = 11_000;
const LEADER_MS = 60_000;

/** Lets heartbeats in, and drops what carries more. */
const DROP_LARGE =
  'table inet port { chain in { type filter hook input priority 0; iifname host0 meta length gt 400 drop; }; }';

export function drawHostFault(random: Random): HostFault {
  const kind = pick(random, KINDS);
  const target = pick<Target>(random, ['leader', 'busiest', 'busiest', random.below(3)]);
  const isShort = random.below(3) === 0;
  const forMs = isShort ? random.below(SHORT_MS) : LONG_MS + random.below(LONGEST_MS - LONG_MS);
  return { kind, target, forMs: BRIEF.has(kind) ? 0 : forMs };
}

/** The next round. Never are two hosts reinstalled at once: with two of three data directories the cluster itself is gone. */
export function drawHostRound(random: Random): Round<HostFault> {
  for (;;) {
    const round = drawRound(random, drawHostFault);
    if (round.faults.filter(({ fault }) => fault.kind === 'reinstall').length < 2) return round;
  }
}

/** An address that no other host has or had: the last digits differ. */
function nextAddress(address: string): string {
  const numbers = address.split('.').map(Number);
  const last = numbers.pop() ?? 0;
  return [...numbers, last < 230 ? last + 10 : last % 10].join('.');
}

/**
 * Ends the connections that guests of a host count on, so that they make new ones. Linux would go on with the old ones after as
 * long again as the network was away, with what a guest said that has ended meanwhile. n3xd has to cope by itself.
 */
export async function countAnew(host: Host): Promise<void> {
  await host.must(['ss', '--kill', 'dst', LAB_ADDRESS]);
}

/** Brings a fault about. Gives what ends it, if something has to. */
async function strike(lab: Lab, kind: Kind, host: Host): Promise<(() => Promise<void>) | undefined> {
  switch (kind) {
    case 'stop':
      await host.daemon('stop');
      return () => host.daemon('start');
    case 'kill':
      await host.signalDaemon('SIGKILL');
      return undefined;
    case 'freeze':
    case 'reload':
      await host.signalDaemon('SIGSTOP');
      if (kind === 'reload') await host.reloadUnits();
      return () => host.signalDaemon('SIGCONT');
    case 'restart':
      await host.daemon('restart');
      return undefined;
    case 'upgrade':
      await host.switchBuild();
      await host.daemon('restart');
      return undefined;
    case 'switch':
      await host.daemon('stop');
      await host.switchBuild();
      return () => host.daemon('start');
    case 'clean':
      await host.must(['rm', '-rf', '/run/n3x']);
      await host.signalDaemon('SIGSTOP');
      return () => host.daemon('restart');
    case 'unplug':
      await host.cable(false);
      return async () => {
        await countAnew(host);
        await host.cable(true);
      };
    case 'mtu':
      await host.must(['nft', DROP_LARGE]);
      return async () => {
        await host.must(['nft', 'delete table inet port']);
      };
    case 'address':
      await host.setAddress(nextAddress(await host.address()));
      await countAnew(host);
      return undefined;
    case 'reboot':
      await host.reboot();
      return undefined;
    case 'off':
      await host.powerOff();
      return () => host.boot();
    case 'crash':
      await host.crash();
      return () => host.boot();
    case 'reinstall':
      await host.powerOff();
      await host.reinstall();
      await joinAgain(lab, host);
      return undefined;
  }
}

/** A fault that is not over. */
interface Underway {
  readonly fault: HostFault;
  /** Ends it; not there while it still comes about. */
  readonly end?: () => Promise<void>;
}

/** VMs of a lab, and what must be found on the volumes of some. */
export interface Guests {
  readonly names: readonly string[];
  /** Digests by VM. */
  readonly digests: ReadonlyMap<string, string>;
}

/** The lab as a stage for rounds of faults. */
export function stageOf(lab: Lab, guests: Guests): Stage<Host, HostFault> {
  const underway = new Map<Host, Underway>();

  async function back(): Promise<string> {
    const lists = lab.hosts.map((host) => async () => (await host.ask<{ items: VmSeen[] }>('/v1/vms')).items);
    const last = await allWell({
      vms: guests.names,
      watch: lab.watch,
      lists,
      hostOf: (seen) => seen.host,
      cluster: () => lab.whatIsMissing(),
    });
    for (const [vm, digest] of guests.digests) {
      const [seen] = lab.watch.running(vm);
      const found = seen === undefined ? 'nothing' : await digestOf(lab.host(seen.host), vm);
      if (found !== digest) throw new Error(`the volume of ${vm} has changed: ${found} instead of ${digest}`);
    }
    return last;
  }

  return {
    watch: lab.watch,
    hosts: lab.hosts,
    hostOf: (seen) => seen.host,
    leader: () =>
      until('a leader', LEADER_MS, async () => {
        for (const host of lab.hosts) {
          const answer = host.ask<{ local: { role: string } }>('/v1/cluster?consistency=stale', 2_000);
          if ((await answer.catch(() => undefined))?.local.role === 'leader') return host;
        }
        return false;
      }),
    describe: ({ kind, forMs }, host) => {
      const span = BRIEF.has(kind) ? '' : ` (${(forMs / 1000).toFixed(1)} s)`;
      return `${WHAT[kind]} on ${host}${span}`;
    },
    harmed: (_, host) => [host],
    back,
    async begin(fault, host) {
      // A second fault of the same host, before the first is over, changes nothing.
      if (underway.has(host)) return;
      underway.set(host, { fault });
      const end = await strike(lab, fault.kind, host);
      if (end === undefined) underway.delete(host);
      else underway.set(host, { fault, end });
    },
    async end(fault, host) {
      const one = underway.get(host);
      if (one?.fault !== fault) return;
      await one.end?.();
      underway.delete(host);
    },
    async heal() {
      // Each has ended by itself.
    },
  };
}
