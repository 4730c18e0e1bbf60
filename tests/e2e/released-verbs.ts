/** Verbs of the released builds that change or show the cluster, in an order in which each one succeeds. */
import { mkdir, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { Host } from './cluster.ts';

/** How long a guest may take to boot on a machine that is busy and emulates it, in ms. */
const BOOT_MS = 150_000;
const WAIT = ['--wait', '--timeout', '150s'];

/** Parameters of {@link useVerbs}. */
export interface VerbsOptions {
  /** Runs an n3xctl against `host`. */
  readonly n3xctl: Host['ctl'];
  /** The host that answers. */
  readonly host: Host;
  /** Another host, without VMs that matter. */
  readonly other: Host;
  /** A directory for files, which is created. */
  readonly directory: string;
}

/** A function that runs a command and returns its output, and the list of the commands that have failed. */
function recorded(n3xctl: Host['ctl']) {
  const failures: string[] = [];
  const run = async (...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await n3xctl(args, { timeoutMs: BOOT_MS });
    if (code !== 0) failures.push(`n3xctl ${args.join(' ')}: exit ${code}: ${stderr}`);
    return stdout.trim();
  };
  return { run, failures };
}

/** Uses every verb of 66b8f75. Returns the failed commands with their errors. */
export async function useVerbs({ n3xctl, host, other, directory }: VerbsOptions): Promise<readonly string[]> {
  const { run, failures } = recorded(n3xctl);
  await mkdir(directory, { recursive: true });
  const json = async <T>(...args: string[]): Promise<T> => JSON.parse((await run(...args, '-o', 'json')) || '{}') as T;

  const clusterAndHosts = async (): Promise<void> => {
    const backup = join(directory, 'released-verbs.n3x');
    await run('version');
    await run('cluster', 'status');
    await run('cluster', 'set', 'replace-after=1h');
    await run('cluster', 'rebalance', '--dry-run');
    await run('cluster', 'backup', backup);
    await run('cluster', 'verify-backup', backup);
    await run('host', 'list', '-o', 'wide');
    await run('host', 'show', other.name);
    await run('host', 'set', other.name, '--label', 'rack=b');
    await run('host', 'annotate', other.name, 'owner=me');
    await run('host', 'orphans');
    await run('host', 'cordon', other.name);
    await run('host', 'uncordon', other.name);
    await run('events', '--lines', '1000');
    const { id = '' } = await json<{ id?: string }>('token', 'create');
    await run('token', 'list');
    await run('token', 'revoke', id);
  };

  const objects = async (): Promise<void> => {
    await run('project', 'create', 'shop', 'vms=10');
    await run('project', 'set', 'shop', 'vms=9');
    await run('project', 'annotate', 'shop', 'owner=me');
    await run('project', 'list');
    await run('project', 'show', 'shop');
    await run('project', 'delete', 'shop');
    await run('network', 'create', 'lan', '--ipv4', '10.7.0.0/24');
    await run('network', 'set', 'lan', '--hold', '0');
    await run('network', 'list');
    await run('network', 'show', 'lan');
    await run('network', 'delete', 'lan');
    const token = await run('lock', 'acquire', 'release', '--holder', 'me', '--quiet');
    await run('lock', 'renew', 'release', '--holder', 'me', '--token', token);
    await run('lock', 'list');
    await run('lock', 'show', 'release');
    await run('lock', 'release', 'release', '--holder', 'me', '--token', token);
    await run('lock', 'acquire', 'release', '--holder', 'me');
    await run('lock', 'break', 'release', '--reason', 'a test');
  };

  const vms = async (): Promise<void> => {
    const small = ['--memory', '96M', '--ready', 'process'];
    await run('vm', 'create', 'db', ...small, '--host', host.name, '--volume', 'data:8M', ...WAIT);
    await run('vm', 'show', 'db');
    await run('vm', 'explain', 'db');
    await run('vm', 'logs', 'db');
    await run('vm', 'annotate', 'db', 'owner=me');
    await run('vm', 'update', 'db', '--label', 'tier=data', ...WAIT);
    await run('vm', 'history', 'db');
    await run('vm', 'restart', 'db', ...WAIT);
    await run('vm', 'stop', 'db', ...WAIT);
    await run('volume', 'create', 'db', 'more:8M');
    await run('volume', 'detach', 'db.data');
    await run('volume', 'list');
    const { items = [] } = await json<{ items?: { uid: string; name: string }[] }>('volume', 'list');
    const uid = items.find(({ name }) => name === 'data')?.uid ?? 'data';
    await run('volume', 'show', uid);
    await run('volume', 'attach', uid, 'db');
    await run('volume', 'detach', uid);
    await run('volume', 'move', uid, '--to', other.name, ...WAIT);
    await run('volume', 'delete', uid, '--yes');
    await run('vm', 'delete', 'db', ...WAIT);
  };

  const sets = async (): Promise<void> => {
    await run('vm', 'create', 'pool', '--replicas', '2', '--vcpu', '1', '--no-start');
    await run('vm', 'sets');
    await run('vm', 'show', 'pool');
    await run('vm', 'scale', 'pool', '--replicas', '1');
    await run('vm', 'history', 'pool');
    await run('vm', 'list', '-o', 'wide');
    await run('vm', 'delete', 'pool', ...WAIT);
  };

  await Promise.all([clusterAndHosts(), objects(), vms(), sets()]);
  return failures;
}

/** Uses those verbs, and then the main new verbs of b6bebde5. Each run has its own names. */
export async function useLaterVerbs(options: VerbsOptions): Promise<readonly string[]> {
  const earlier = await useVerbs(options);
  const { run, failures } = recorded(options.n3xctl);
  const { directory, host } = options;
  const name = basename(directory);
  await writeFile(join(directory, 'key'), 'protects nothing', { mode: 0o600 });
  const lines = [
    `secret set ${name} --random`,
    `secret get ${name}`,
    'secret list',
    `user create ${name}`,
    'user list',
    `vm create ${name} --memory 96M --ready process --host ${host.name} --volume data:8M ${WAIT.join(' ')}`,
    `vm stop ${name} ${WAIT.join(' ')}`,
    `vm snapshot ${name} first --all-volumes`,
    'volume snapshot list',
    'volume pools',
    `backup target add ${name} ${directory}/repository --key-file ${directory}/key --timeout 150s`,
    `backup create ${name} --target ${name} --timeout 150s`,
    'backup jobs',
    `vm export ${name} ${directory}/vm.tar --timeout 150s`,
    `vm delete ${name} ${WAIT.join(' ')}`,
    'rollout list',
    'top --once',
    'audit',
    'audit verify',
  ];
  for (const line of lines) await run(...line.split(' '));
  return [...earlier, ...failures];
}
