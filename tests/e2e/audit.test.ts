/** The audit log of three real daemons, through crashes, a snapshot, tampering, a full disk and a recovery. */
import { hash, randomBytes } from 'node:crypto';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { listSegments, readRows } from '@n3x/agent/audit/files';
import { keyText } from '@n3x/core/api/key-text';
import type { AuditLine } from '@n3x/core/model/user/audit';
import t from 'tap';
import { Cluster, type Host, n3xd, run, until } from './cluster.ts';

const cluster = await Cluster.create(3);
const n1 = cluster.host(0);
const n2 = cluster.host(1);
const n3 = cluster.host(2);
const disk = join(n2.dataDirectory, 'audit');
await mkdir(disk, { recursive: true });
const mounted = await run('mount', ['-t', 'tmpfs', '-o', 'size=2m,mode=700', 'none', disk]);
t.teardown(async () => {
  await Promise.all(cluster.hosts.map((host) => host.kill('SIGKILL')));
  if (mounted.code === 0) await run('umount', ['-l', disk]);
  await cluster.destroy();
});

type Headers = Record<string, string>;

function open(host: Host, route: string, headers: Headers = {}, body?: object): Promise<IncomingMessage> {
  const [method, path] = route.split(' ');
  const options = { socketPath: host.socket, agent: false, method, path };
  return new Promise((resolve, reject) => {
    httpRequest({ ...options, headers: { 'content-type': 'application/json', ...headers } }, resolve)
      .on('error', reject)
      .end(JSON.stringify(body));
  });
}

async function send(...asked: Parameters<typeof open>): Promise<string> {
  return text(await open(...asked));
}

/** Repeats the request under one id until it succeeds. */
async function create(host: Host, name: string, headers: Headers = {}): Promise<void> {
  await until(`project ${name} exists`, 60_000, async () =>
    (await send(host, 'POST /v1/projects', { ...headers, 'n3x-request-id': name }, { name })).includes('"changed"'),
  );
}

async function createKey(role: string, project?: string): Promise<{ id: string; headers: Headers }> {
  const secret = randomBytes(32);
  const body = { name: `ci-${secret[0]}-${secret[1]}`, secretHash: hash('sha256', secret), grant: { role, project } };
  const { id } = JSON.parse(await send(n1, 'POST /v1/keys', {}, body)).key;
  return { id, headers: { authorization: `Bearer ${keyText({ id, secret: secret.toString('hex') })}` } };
}

async function audit(host: Host, ...flags: string[]): Promise<AuditLine[]> {
  return (await host.items<AuditLine>(['audit', '--since', '1h', ...flags])).filter(({ type }) => type !== 'gap');
}

async function files(host: Host): Promise<string[]> {
  return (await listSegments(join(host.dataDirectory, 'audit/changes'))).map(({ path }) => `${path}.jsonl`);
}

async function stored(host: Host, part: string): Promise<string[]> {
  const rows = await Promise.all((await files(host)).map((file) => readRows(file)));
  return rows.flat().filter((row) => row.includes(part));
}

/** Verifies once all hosts are current and answer. */
function verify(): Promise<{ code: number; stdout: string }> {
  return until('all hosts answer', 60_000, async () => {
    for (const host of cluster.hosts) await host.json(['project', 'list']);
    const result = await n1.call(['audit', 'verify']);
    return !result.stdout.includes('not checked') && result;
  });
}

await t.test('a change, a refusal and a backup have one line each, also when retried or forwarded', async (t) => {
  for (const host of cluster.hosts) await host.configure('[raft]\nsnapshot_entries = 100\nkeep_entries = 60');
  await cluster.form();
  const admin = await createKey('admin');
  const viewer = await createKey('viewer');
  for (const host of [n2, n3]) await create(host, 'shop', admin.headers);
  await send(n3, 'DELETE /v1/projects/shop', viewer.headers);
  await send(n1, 'DELETE /v1/projects/none', admin.headers);
  await send(n2, 'GET /v1/cluster/backup', admin.headers);
  await send(n2, 'POST /v1/hosts/n3/orphans/clean', admin.headers, { left: ['none'] });
  const lines = (await audit(n1)).filter((line) => 'key' in line);
  t.same(lines.map((line) => 'key' in line && [line.action, line.outcome, line.host, line.key, line.code]).sort(), [
    ['cluster.backup', 'allowed', 'n2', admin.id, undefined],
    ['host.clean', 'allowed', 'n2', admin.id, undefined],
    ['project.create', 'changed', 'n2', admin.id, undefined],
    ['project.delete', 'refused', 'n1', admin.id, 'N3X_NOT_FOUND'],
    ['project.delete', 'refused', 'n3', viewer.id, 'N3X_FORBIDDEN'],
  ]);
  t.match(await audit(n3, '--action', 'host.join'), { length: 2, 0: { object: 'n2' } }, 'n3 shows what came before it');
  t.match(await audit(n1, '--refused', '--project', 'shop'), { length: 1, 0: { host: 'n3' } });
  t.match(await n3.log(), /"object":"shop".*"event":"audit"/);
  t.match(await send(n1, 'GET /v1/audit', viewer.headers), /N3X_FORBIDDEN/);
  t.match(await n1.call(['audit', '--action', 'vm.craete']), { code: 2, stderr: /did you mean vm.create/ });
  const followed = n2.session(['audit', '-f', '--refused']);
  t.teardown(() => followed.kill());
  await followed.prints(/n3 +key:ci-\S+ +refused +project.delete +shop +code=N3X_FORBIDDEN/);
  followed.interrupt();
  t.equal(await followed.ended(), 130);
});

await t.test('a followed stream shows new lines of all hosts once, and ends with the key', async (t) => {
  const { id, headers } = await createKey('admin');
  const stream = await open(n1, 'GET /v1/audit?follow=true&limit=1', headers);
  let seen = '';
  stream.on('data', (chunk) => {
    seen += chunk;
  });
  const cut = new Promise((resolve) => stream.on('error', resolve));
  await until('the past is shown', 30_000, async () => seen.includes('"time"'));
  await create(n2, 'followed');
  await send(n3, 'GET /v1/cluster/backup');
  await until('both are shown', 30_000, async () => seen.includes('followed') && seen.includes('cluster.backup'));
  await send(n2, `DELETE /v1/keys/${id}`);
  await cut;
  t.equal(seen.match(/"object":"followed"|cluster.backup/g)?.length, 2);
});

await t.test('an owner reads the lines of the project from all hosts, and nothing else', async (t) => {
  const createVm = (name: string, headers?: Headers) =>
    send(n3, 'POST /v1/vms', headers, { name, power: 'stopped', spec: { source: { kind: 'inline' } } });
  for (const name of ['team', 'rival']) await create(n1, name);
  const rival = await createKey('owner', 'rival');
  await createVm('team.former', rival.headers);
  await n1.ok(['project', 'delete', 'team']);
  await n1.ok(['project', 'create', 'team']);
  const owner = await createKey('owner', 'team');
  const member = await createKey('member', 'team');
  await createVm('team.web', member.headers);
  await createVm('rival.web', rival.headers);
  await send(n3, 'DELETE /v1/vms/team.web', rival.headers);
  t.match(await send(n1, 'GET /v1/audit?project=team', member.headers), /needs the role owner in project team/);
  await send(n1, `DELETE /v1/keys/${member.id}`);
  const read = (path: string) => send(n1, `GET /v1/${path}`, owner.headers);
  const seen = await read('audit?project=team');
  t.same(seen.match(/(?<="action":")[^"]+/g)?.sort(), [
    'cluster.audit',
    'key.create',
    'key.create',
    'key.revoke',
    'project.create',
    'vm.create',
    'vm.delete',
  ]);
  t.notMatch(seen + (await read('local/audit?project=team')), new RegExp(`rival|former|${rival.id}`));
  const { principal } = JSON.parse(await send(n1, 'GET /v1/whoami', rival.headers));
  t.notMatch(await read(`audit?project=team&principal=${principal}`), /vm\.delete/, 'a filter finds no hidden name');
  t.equal((await audit(n1, '--project', 'team', '--principal', principal)).length, 2, 'root sees all');
  for (const path of ['audit', 'audit?project=rival', 'local/audit', 'local/audit/proof', 'audit/verify']) {
    t.match(await read(path), /N3X_FORBIDDEN/, path);
  }
  await n1.ok(['vm', 'delete', 'team.web', 'rival.web']);
});

await t.test('after kill -9 of all hosts, each has every change once, with the same bytes', async (t) => {
  for (let i = 0; i < 10; i++) await create(n1, `crash${i}`);
  await verify();
  await Promise.all(Array.from({ length: 10 }, (_, i) => create(n1, `crash1${i}`)));
  await Promise.all(cluster.hosts.map((host) => host.kill('SIGKILL')));
  t.comment(`n1 had written ${(await stored(n1, 'crash')).length} of 20 lines`);
  await Promise.all(cluster.hosts.map((host) => host.start()));
  t.match(await verify(), { code: 0 });
  const lines = await stored(n1, 'crash');
  t.equal(lines.length, 20);
  for (const host of [n2, n3]) t.same(await stored(host, 'crash'), lines);
});

await t.test('a missing host is named, and its snapshot leaves a known gap', async (t) => {
  await n3.kill('SIGKILL');
  t.match(await n1.call(['audit', 'verify']), { code: 8, stderr: /could not check the audit log of n3/ });
  t.match(await n1.call(['audit']), { code: 0, stderr: /host n3 did not answer/ });
  await until('n3 counts as away', 60_000, async () => /"reachable":false/.test(await send(n1, 'GET /v1/hosts/n3')));
  for (let i = 0; i < 10; i++) await Promise.all(Array.from({ length: 20 }, (_, j) => create(n1, `away${i}-${j}`)));
  await n3.start();
  t.match(await verify(), {
    code: 0,
    stdout: /host n3 has no lines from index \d+ to \d+: it caught up by a snapshot/,
  });
  t.equal((await audit(n3, '--project', 'away0-0')).length, 1);
});

await t.test('verify names the host and the index of a changed line', async (t) => {
  const [line = ''] = await stored(n3, 'crash5');
  const originals = await Promise.all(
    (await files(n3)).map(async (file) => [file, await readFile(file, 'utf8')] as const),
  );
  for (const [file, content] of originals)
    await writeFile(file, content.replace(line, line.replace('socket', 'nobody')));
  const { code, stdout } = await verify();
  t.equal(code, 1);
  t.same(stdout.match(/^problem: [^:]+/gm), [`problem: host n3, index ${JSON.parse(line).index}`]);
  for (const [file, content] of originals) await writeFile(file, content);
});

if (mounted.code === 0) {
  await t.test("a full disk stops users' backups, but no changes", async (t) => {
    const { headers } = await createKey('admin');
    await t.rejects(writeFile(join(disk, 'filler'), Buffer.alloc(4_000_000)), { code: 'ENOSPC' });
    // The last page of each file still has some room.
    await until('a backup is refused', 60_000, async () =>
      /N3X_STORAGE.*no space left/.test(await send(n2, 'GET /v1/cluster/backup', headers)),
    );
    t.match(await n2.call(['cluster', 'backup', join(cluster.directory, 'backup')]), { code: 0 }, 'the socket works');
    for (let i = 0; i < 20; i++) await create(n2, `full${i}`, headers);
    t.match(await verify(), { code: 1, stdout: /problem: host n2: it cannot write its audit log/ });
    t.match((await n1.call(['audit'])).stderr, /host n2 cannot write its audit log/);
    t.match(await n2.log(), /"level":"error".*audit.unwritable/);
    await rm(join(disk, 'filler'));
    t.match(await verify(), { code: 0 });
    t.equal((await stored(n2, 'full')).length, 20);
    t.equal((await audit(n1, '--refused', '--host', 'n2')).length, 1);
  });
}

await t.test('a recovered cluster keeps its history', async (t) => {
  const { clusterId } = JSON.parse(await readFile(join(n1.dataDirectory, 'identity.json'), 'utf8')).cluster;
  await Promise.all(cluster.hosts.map((host) => host.kill('SIGKILL')));
  t.match(await n3xd(['recover', '--config', n1.config, '--yes', '--cluster-id', clusterId.slice(0, 8)]), { code: 0 });
  await Promise.all([n1.start(), n2.start()]);
  const revoked = await n1.json<{ token: string; id: string }>(['token', 'create']);
  await n1.json(['token', 'revoke', revoked.id]);
  await t.rejects(n2.json(['cluster', 'join', revoked.token]));
  t.match(await audit(n1, '--refused', '--action', 'host.join'), { length: 1, 0: { type: 'access', object: 'n2' } });
  const token = await n1.token();
  await n2.json(['cluster', 'join', token]);
  await create(n2, 'recovered');
  const { stdout } = await n1.call(['audit', 'verify']);
  t.match(stdout, /^n1 +ok .*\nn2 +ok /m);
  t.match(stdout, /host n2 has no lines .*: the cluster was recovered/);
  for (const name of ['crash5', 'recovered']) t.equal((await audit(n2, '--project', name)).length, 1);
});
