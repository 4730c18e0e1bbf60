/** Hosts join by their configuration alone, and a reinstalled host does not create a second cluster. */
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { Cluster, type Host, until } from './cluster.ts';

const WAIT_MS = 90_000;
const cluster = await Cluster.create(3);
t.teardown(() => cluster.destroy());
const n1 = cluster.host(0);
const n2 = cluster.host(1);
const n3 = cluster.host(2);
const others = JSON.stringify([n1, n2, n3].map(({ port }) => `/ip4/127.0.0.1/tcp/${port}`));
const tokenFile = (host: Host) => join(host.directory, 'token');

const up = async (asked: Host): Promise<string[]> => {
  const answer = await asked.ctl(['host', 'list', '--output', 'json']);
  if (answer.code !== 0) return [];
  const { items } = JSON.parse(answer.stdout) as { items: { name: string; reachable: boolean }[] };
  return items
    .filter(({ reachable }) => reachable)
    .map(({ name }) => name)
    .sort();
};
const says = (host: Host, words: RegExp) =>
  until(`${host.name} says ${words}`, WAIT_MS, async () => words.test(await host.log()));
/** Puts a new token where the host looks for it. */
const invite = async (host: Host): Promise<void> => writeFile(tokenFile(host), `${await n1.token()}\n`);

await t.test('the cluster is made once all others are known to belong to none', async (t) => {
  await n1.configure(`[cluster]\ninit = true\nname = "home"\nothers = ${others}\n`);
  for (const host of [n2, n3]) await host.configure(`[cluster]\ntoken_file = "token"\n`);
  await Promise.all([n1.start(), n2.start()]);
  await says(
    n1,
    new RegExp(`waiting for the host at /ip4/127.0.0.1/tcp/${n3.port}, which may already belong to a cluster`),
  );
  t.same(await up(n1), []);
  await n3.start();
  await until('n1 makes it', WAIT_MS, async () => (await up(n1)).length === 1);
  t.match((await n1.ctl(['cluster', 'status'])).stdout, /^Cluster: +home /);
});

await t.test('a host joins as soon as there is a token for it', async (t) => {
  await says(n2, /waiting for a join token/);
  await writeFile(tokenFile(n2), 'none\n');
  for (const host of [n2, n3]) await invite(host);
  await until('all are in', WAIT_MS, async () => (await up(n1)).length === 3);
  await until('n2 has caught up', WAIT_MS, async () => (await up(n2)).length === 3);
  t.same(await up(n2), ['n1', 'n2', 'n3']);
});

await t.test('a host that has left comes back only with a new token', async (t) => {
  await n3.json(['cluster', 'leave']);
  await n3.kill('SIGTERM');
  await n3.start();
  await says(
    n3,
    /the token in \S+ is no longer valid: this host joined cluster \w+ with it, and has left that cluster/,
  );
  t.same(await up(n3), []);
  await invite(n3);
  await until('it is back', WAIT_MS, async () => (await up(n3)).length === 3);
});

await t.test('the first host creates no second cluster after a reinstallation', async (t) => {
  await n1.kill('SIGKILL');
  await rm(n1.dataDirectory, { recursive: true });
  await n1.start();
  await says(n1, new RegExp(`the host at /ip4/127.0.0.1/tcp/${n2.port} already belongs to a cluster`));
  t.same(await up(n1), []);
  await n1.kill('SIGTERM');

  // With its old VMs it need not even ask.
  await rm(join(n1.directory, 'n3xd.log'));
  await n1.configure('[cluster]\ninit = true\n');
  await mkdir(join(n1.stateDirectory, 'web'), { recursive: true });
  await writeFile(join(n1.stateDirectory, 'web/n3x.json'), '{}\n');
  await n1.start();
  await says(n1, /web\/n3x\.json is from a cluster that this host belonged to before its reinstallation/);
  t.same(await up(n1), []);
});
