/** How soon a guest answers at its address after a move away from its origin. Real daemons and guests under systemd. Needs root. */
import { until } from '../e2e/until.ts';
import { ADDRESSES, type Guest, Homelab } from '../hosts/homelabs/homelab.ts';
import type { Host } from '../hosts/host.ts';
import { STEP_MS, sh } from '../hosts/own-data/wiki.ts';
import type { Figure } from './figure.ts';
import { median } from './statistics.ts';

const ROUNDS = 5;
const GUESTS = { peer: 'NAT bridge', hop: 'routed tap' } as const;
const CLIENTS = { n1: 'its origin', n2: 'its new host', n3: 'a third host' } as const;

/** The times of the matching lines of a log, in ms. */
async function timesIn(host: Host, log: string, pattern: string): Promise<number[]> {
  const lines = await sh(host, `grep -E '${pattern}' /run/${log}.log || true`);
  return (lines.match(/^\[?\d+\.\d+/gm) ?? []).map((text) => 1000 * Number(text.replace('[', '')));
}

/** Moves a guest from n1 to n2. Returns for each host the time in ms from the guest's first frame there to its first answer. */
async function moveOnce(home: Homelab, guest: Guest): Promise<number[]> {
  const { hosts } = home.lab;
  const target = home.lab.host('n2');
  const record = (host: Host, log: string, command: string) =>
    sh(host, `systemd-run --collect --unit lab-${log} -p StandardOutput=truncate:/run/${log}.log ${command}`);
  await record(target, 'frames', 'tcpdump -Z root -i any -n -l -tt --immediate-mode not tcp and not udp');
  // One ping would keep its first source address, and slows down after errors.
  const pings = `sh -c 'while :; do ping -D -n -c 25 -i 0.02 -W 0.1 ${ADDRESSES[guest]} || sleep 0.02; done'`;
  for (const host of hosts) await record(host, 'pings', pings);
  await home.ctl(`vm migrate ${guest} --to n2 --wait`);
  const upMs = await until(
    `${guest} has sent a frame`,
    STEP_MS,
    async () => (await timesIn(target, 'frames', ` vm-${guest} +(M|B|P|In) `))[0],
  );
  const delays: number[] = [];
  for (const host of hosts) {
    const first = async () => (await timesIn(host, 'pings', 'bytes from')).find((ms) => ms > upMs);
    delays.push((await until(`${guest} answers ${host.name}`, STEP_MS, first)) - upMs);
    await sh(host, 'systemctl stop lab-pings');
  }
  await sh(target, 'systemctl stop lab-frames');
  await home.ctl(`vm migrate ${guest} --to n1 --wait`);
  await home.ask(home.lab.host('n1'), guest, 'true');
  return delays;
}

export async function benchCarried(): Promise<Figure[]> {
  await using stack = new AsyncDisposableStack();
  const home = stack.adopt(await Homelab.start(), ({ lab }) => lab.destroy());
  await home.deploy({ vms: Object.fromEntries(Object.keys(ADDRESSES).map((name) => [name, { failover: 'off' }])) });
  for (const name of Object.keys(ADDRESSES)) if (!(name in GUESTS)) await home.ctl(`vm stop ${name} --force --wait`);
  const figures: Figure[] = [];
  for (const guest of ['peer', 'hop'] as const) {
    await home.ask(home.lab.host('n1'), guest, 'true');
    await until(`${guest} has its setup`, STEP_MS, async () => (await home.vm(guest)).setup?.attachments.length === 1);
    const rounds: number[][] = [];
    for (let round = 0; round < ROUNDS; round++) rounds.push(await moveOnce(home, guest));
    for (const [at, client] of Object.values(CLIENTS).entries()) {
      const delays = rounds.map((one) => one[at] ?? 0);
      const name = `${GUESTS[guest]}, answer to ${client}`;
      figures.push(
        { name: `${name}, median`, value: Math.round(median(delays)), unit: 'ms' },
        { name: `${name}, longest`, value: Math.round(Math.max(...delays)), unit: 'ms', aim: 'under 1000' },
      );
    }
  }
  return figures;
}
