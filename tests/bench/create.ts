/** Time from `vm create` to QEMU's exec with a cached build, compared with `nix build` of the same runner. */
import { readFile } from 'node:fs/promises';
import { type Cluster, run, until } from '../e2e/cluster.ts';
import type { Figure } from './figure.ts';
import { median, round } from './statistics.ts';

const ROUNDS = 7;
const TICKS_PER_SECOND = 100;
/** As installed. In a checkout, the launcher would first look for newer sources. */
export const N3XCTL = new URL('../../packages/cli/dist/n3xctl.mjs', import.meta.url).pathname;

/** Start time of a process in ms since boot, and its current command. */
async function startedAtMs(pid: number): Promise<number> {
  const stat = await readFile(`/proc/${pid}/stat`, 'utf8');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[19]) / TICKS_PER_SECOND) * 1000;
}

async function uptimeMs(): Promise<number> {
  return Number((await readFile('/proc/uptime', 'utf8')).split(' ')[0]) * 1000;
}

type Host = ReturnType<Cluster['host']>;

/** Creates a VM. Returns the time in ms from the start of n3xctl to the start of the VM's process. */
export async function create(host: Host, name: string, flags: readonly string[]): Promise<number> {
  const before = await uptimeMs();
  const args = ['vm', 'create', name, ...flags, '--ready', 'process', '--stop-timeout', '1s'];
  const created = await run(process.execPath, [N3XCTL, '--socket', host.socket, ...args]);
  if (created.code !== 0) throw new Error(created.stderr);
  const pid = await until('it runs', 60_000, async () => {
    const vm = await host.json<{ status: { pid?: number } }>(['vm', 'show', name]);
    return vm.status.pid;
  });
  return (await startedAtMs(pid)) - before;
}

/** Generated VMs that differ in name, memory and ports. The first one builds the template. */
async function benchFromFlags(host: Host): Promise<Figure> {
  const times: number[] = [];
  for (let i = 0; i <= ROUNDS; i++) {
    const ms = await create(host, `flags${i}`, ['--memory', `${128 + i}M`, '--forward', `${80 + i}`, '--no-ssh']);
    if (i > 0) times.push(ms);
    await host.json(['vm', 'delete', `flags${i}`, '--wait', '--timeout', '60s']);
  }
  const name = 'vm create of a further generated NixOS VM to the start of its process, median';
  return { name, value: round(median(times), 0), unit: 'ms', aim: 'under 1000' };
}

/** The first VM only fills the cache. The others differ only by their names. */
export async function benchCreate(cluster: Cluster): Promise<Figure[]> {
  const host = cluster.host(0);
  const toExec: number[] = [];
  const builds: number[] = [];
  for (let i = 0; i <= ROUNDS; i++) {
    const ms = await create(host, 'bench', ['--flake', `path:${guest}#hello`, '--memory', '128M']);
    if (i > 0) toExec.push(ms);
    const vm = await host.json<{ status: { currentRunner?: string } }>(['vm', 'show', 'bench']);
    if (vm.status.currentRunner === undefined) throw new Error('no runner');
    const buildStart = performance.now();
    const attribute = `path:${guest}#nixosConfigurations.hello.config.microvm.declaredRunner`;
    const built = await run('nix', ['build', '--no-link', attribute], { env: NIX_ENVIRONMENT });
    if (built.code !== 0) throw new Error(built.stderr);
    if (i > 0) builds.push(performance.now() - buildStart);
    await host.json(['vm', 'delete', 'bench', '--wait', '--timeout', '60s']);
  }
  const whole = median(toExec);
  const alone = median(builds);
  return [
    { name: 'vm create to the start of its process, median', value: round(whole, 0), unit: 'ms' },
    { name: 'nix build of the same, cached, median', value: round(alone, 0), unit: 'ms' },
    { name: 'what n3x adds', value: round(whole - alone, 0), unit: 'ms', aim: 'under 200, n3xctl included' },
    // Both wait for the same machine: this holds also where it has other work.
    { name: 'vm create, in times of a cached nix build', value: round(whole / alone, 1), unit: 'x' },
    await benchFromFlags(host),
  ];
}

const guest = new URL('../../examples/tiny-guest', import.meta.url).pathname;

/** Environment in which n3xd calls Nix without a binary cache. */
const NIX_ENVIRONMENT = {
  NIX_CONFIG: 'experimental-features = nix-command flakes\nsandbox = false\nbuild-users-group =\nsubstituters =',
};
