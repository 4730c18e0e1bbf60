/** Takes the commands out of `vm show`, notes, warnings and refusals, and runs them as they stand, on two real daemons. */
import { randomBytes } from 'node:crypto';
import { chmod, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Warning } from '@n3x/core/model/warning/warning';
import t, { type Test } from 'tap';
import { ctl, flipByte, keyFile, ok, packsOf, SLOW_MS } from './backup-tools.ts';
import { Cluster, until } from './cluster.ts';

const SMALL = '--memory 64M --no-ssh --stop-timeout 1s';
const OWN = `--image base --volume root:8M --firmware bios ${SMALL}`;

t.setTimeout(3 * SLOW_MS);
const cluster = await Cluster.formed(2);
t.teardown(() => cluster.destroy());
const one = cluster.host(0);
const disk = join(one.directory, 'disk.raw');
await writeFile(disk, randomBytes(1_048_576));

async function all(...lines: readonly string[]): Promise<void> {
  for (const line of lines) await ok(one, line);
}

/** The commands of a text, with these values for the words in capitals. */
function adviceIn(text: string, values: Record<string, string> = {}): string[] {
  return [...text.matchAll(/[`"]n3xctl ([^`"]+)[`"]|: n3xctl (.+)$/gm)].map(([, quoted, last = '']) =>
    (quoted ?? last).replace(/\b[A-Z]{2,}\b/g, (word) => values[word] ?? word),
  );
}

/** Runs all commands of a text in their order. */
async function follow(t: Test, text: string, values: Record<string, string> = {}): Promise<void> {
  const lines = adviceIn(text, values);
  t.not(lines.length, 0, `advice in: ${text}`);
  for (const line of lines) t.has(await ctl(one, line), { code: 0 }, `  ${line}`);
}

/** `line` is refused. It works once the advice has been followed. */
async function overcome(t: Test, line: string, values: Record<string, string> = {}): Promise<void> {
  const { code, stderr } = await ctl(one, line);
  t.not(code, 0, `refused: ${line}`);
  await follow(t, stderr, values);
  t.has(await ctl(one, line), { code: 0 }, `now: ${line}`);
}

async function shown(vm: string, field: string): Promise<string> {
  return new RegExp(`^${field}: .*`, 'm').exec(await ok(one, `vm show ${vm}`))?.[0] ?? '';
}

await all(`image create base ${disk} --raw`, 'network create lan --ipv4 10.77.0.0/24', `vm create web ${OWN} --wait`);

await t.test('vm show', async (t) => {
  const [flag] = /--remove-net user --add-net \w+/.exec(await ok(one, 'vm show web')) ?? [];
  await all(`vm update web ${flag?.replace('NAME', 'lan')} --dry-run`, 'vm protect web');
  await follow(t, await shown('web', 'Protected'));
  t.equal(await shown('web', 'Protected'), '');

  await all('vm create plain --memory 128M --no-ssh --stop-timeout 1s --ready-timeout 400s --wait');
  await follow(t, await shown('plain', 'Files'), { SIZE: '256M' });
  t.match(await shown('plain', 'Files'), 'keeps all its files');

  const mode = /: +(\w+):/.exec(await shown('web', 'Failover'))?.[1];
  await all(`vm update web --failover ${mode} --wait`, 'vm delete plain --wait');
  const from = (await one.vm('web')).hostName;
  await follow(t, await ok(one, `host drain ${from} --wait`));
  t.not((await one.vm('web')).hostName, from, 'typing the shown default does not keep it in a drain');
});

await t.test('refusals about a VM and its disks', async (t) => {
  await all('vm stop web --wait');
  await overcome(t, 'vm restart web');
  await all('vm stop web --wait', 'volume create web data:4M', 'vm start web --wait');
  await overcome(t, 'volume detach web/data');
  await all(`vm create cheap ${OWN} --disposable --no-start`);
  await overcome(t, 'vm protect cheap');
  await overcome(t, 'vm rename cheap dear');
  await all('vm protect dear');
  await overcome(t, 'vm delete dear --wait');
  await all('vm start web --wait');
  await overcome(t, 'vm update web --volume root:16M');
});

await t.test('refusals about things that are missing or in use', async (t) => {
  await overcome(t, 'vm list --project shop');
  await overcome(t, `vm create shop.db ${OWN} --no-start`, { SOURCE: `${disk} --raw` });
  await all('project set shop vms=1');
  await overcome(t, `vm create shop.kv ${OWN} --no-start`);
  await all('vm delete shop.db shop.kv --wait');
  await overcome(t, 'project delete shop');

  await all('secret create a --random', 'secret create b --random');
  await all(`vm create app ${OWN} --secret a --secret b --net user --net lan --no-start`);
  await overcome(t, 'secret delete a --yes');
  t.same((await one.vm('app')).spec.secrets, ['b'], 'the other secret stays');
  await all('network set lan --hold 0');
  await overcome(t, 'network delete lan', { VM: 'app' });
  t.match(await shown('app', 'Interface 0'), 'user');

  await all(`vm create pair --count 2 ${OWN} --no-start`);
  await overcome(t, 'vm restart pair');
  await all('vm delete pair --wait');
});

await t.test('wrong names lead to lists', async (t) => {
  for (const noun of ['vm', 'host', 'network', 'volume', 'rollout', 'device', 'user', 'backup schedule']) {
    const { code, stderr } = await ctl(one, `${noun} show unheard-of`);
    t.not(code, 0, noun);
    await follow(t, stderr);
  }
});

await t.test('notes', async (t) => {
  const target = `backup target create nas ${join(one.directory, 'nas')} --key-file ${await keyFile(one.directory)}`;
  await all(target, 'backup schedule create nightly --at 02:30 --keep 7d');
  await overcome(t, 'backup target delete nas --yes');
  await follow(t, (await ctl(one, 'project create lab disk=1G')).stderr, { SIZE: '1G' });
  await all('vm snapshot web before --wait');
  const restored = await ctl(one, 'volume snapshot restore web/root before --as old --wait');
  await follow(t, restored.stderr, { VM: 'app', PATH: '/old' });
});

async function warningText(code: string, name: string): Promise<string | undefined> {
  const { warnings = [] } = await one.json<{ warnings?: Warning[] }>(['cluster', 'status']);
  return warnings.find((warning) => warning.code === code && warning.name === name)?.message;
}

/** The warning comes, and ends once `repair` and its advice are done. */
async function resolve(t: Test, code: string, name: string, repair?: () => Promise<void>): Promise<void> {
  const text = await until(code, SLOW_MS, async () => (await warningText(code, name)) ?? false);
  await repair?.();
  await follow(t, text);
  await until(`${code} ends`, SLOW_MS, async () => (await warningText(code, name)) === undefined);
}

await t.test('the warning about a damaged repository', async (t) => {
  const repository = join(one.directory, 'vault');
  await all(`backup target create vault ${repository} --key-file ${await keyFile(one.directory)}`, 'backup create web');
  const [pack = ''] = await packsOf(repository);
  await chmod(pack, 0o600);
  await flipByte(pack);
  t.not((await ctl(one, 'backup verify')).code, 0);
  await resolve(t, 'BackupUnreadable', 'vault', () => flipByte(pack));
});

await t.test('the warning about a VM whose host is gone', async (t) => {
  const two = cluster.host(1);
  await all(`vm create far ${OWN} --host ${two.name} --wait`, 'backup create far', 'vm update far --host any');
  await all('vm stop far --wait');
  await two.kill('SIGKILL');
  await until('it is unreachable', SLOW_MS, async () => (await one.hosts()).some(({ reachable }) => !reachable));
  await all(`host delete ${two.name} --yes --wait`);
  const lines = adviceIn(await shown('far', 'Reason'));
  t.match(lines, [/^vm recreate-volumes/, /^backup restore/]);
  t.has(await ctl(one, `${lines[1]}`), { code: 0 });
  await all('vm start far --wait');
});
