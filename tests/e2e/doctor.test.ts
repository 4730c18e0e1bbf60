/** `doctor` and `support` with real daemons: before a join, in a healthy cluster, without a quorum and without n3xd. */
import { randomBytes } from 'node:crypto';
import { appendFile, mkdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { testPort } from '@n3x/agent/transport/test-port';
import type { Manifest } from '@n3x/cli/commands/diagnosis/bundle';
import type { Examination } from '@n3x/core/api/doctor-routes';
import type { VmView } from '@n3x/core/api/schemas';
import t from 'tap';
import { Cluster, type Host, run, until } from './cluster.ts';

const WAIT_MS = 150_000;
t.setTimeout(600_000);
const cluster = await Cluster.create(0);
t.teardown(() => cluster.destroy());
const first = await cluster.add('aldebaran');
const second = await cluster.add('betelgeuse');
const file = (name: string) => join(cluster.directory, name);
const ctl = <T>(line: string, ...more: string[]) =>
  first.json<T>([...line.split(' '), ...more], { timeoutMs: WAIT_MS });
/** A port of this test on which nothing listens. */
const nowhere = `127.0.0.1:${await testPort()}`;

const planted = new Map<string, string>();
function plant(where: string, secret = `s3${randomBytes(11).toString('hex')}`): string {
  planted.set(where, secret);
  return secret;
}

function encoded(secret: string): string[] {
  const bytes = Buffer.from(secret);
  const inner = [0, 1, 2].map((skip) => bytes.subarray(skip).toString('base64').slice(0, -4));
  return [secret, encodeURIComponent(secret), bytes.toString('hex'), ...inner];
}

function leaks(text: string): string[] {
  return [...planted].flatMap(([where, secret]) => {
    const form = encoded(secret).find((one) => text.includes(one));
    return form === undefined ? [] : `${where}: ${text.split('\n').find((line) => line.includes(form))}`;
  });
}

/** The findings by id. On a busy machine a check may be late, so this asks until it has the wanted ones. */
function doctor(host: Host, args: readonly string[], ...wanted: string[]): Promise<Record<string, string>> {
  return until(`doctor knows ${wanted}`, WAIT_MS, async () => {
    const { code, stdout } = await host.call(['doctor', ...args, '-o', 'json']);
    const { findings }: Examination = JSON.parse(stdout);
    const isKnown = wanted.every((id) => findings.some((one) => one.id === id && one.status !== 'unknown'));
    return (
      isKnown && {
        code: String(code),
        ...Object.fromEntries(findings.map(({ id, status, message }) => [id, `${status}: ${message}`])),
      }
    );
  });
}

async function support(host: Host, ...flags: string[]) {
  const path = file('report.tar.gz');
  const manifest = await host.json<Manifest>([
    'support',
    path,
    '--force',
    '--interval',
    '10ms',
    '--timeout',
    '1m',
    ...flags,
  ]);
  const text = gunzipSync(await readFile(path)).toString();
  return { path, text, paths: manifest.files.map((one) => one.path), missing: JSON.stringify(manifest.missing) };
}

await t.test('before a join, doctor says whether a token would work, and leaves it unused', async (t) => {
  process.env['DEPLOY_PASSWORD'] = plant('environment');
  await writeFile(file('netrc'), `machine example.invalid login me password ${plant('netrc')}\n`);
  await writeFile(file('headers'), `Authorization: Bearer ${plant('header')}\n`);
  await writeFile(file('scrape'), plant('token of the metrics'));
  const nix = `access-tokens = example.invalid=${plant('token of Nix')}\nnetrc-file = ${file('netrc')}\ndownload-attempts = 1\n`;
  const tables = `[trace]\nendpoint = "http://${nowhere}"\nheaders_file = "${file('headers')}"
[metrics]\nlisten = "127.0.0.1:${await testPort()}"\ntoken_file = "${file('scrape')}"\n`;
  second.api = `listen = ["127.0.0.1:${await testPort()}"]`;
  await second.configure('capacity.vcpu = 8');
  await writeFile(
    second.config,
    (await readFile(second.config, 'utf8')).replace('sandbox =', `${nix}sandbox =`) + tables,
  );
  for (const host of [first, second]) host.spawn();
  for (const host of [first, second])
    await until('n3xd is ready', WAIT_MS, async () => (await host.log()).includes('daemon.ready'));
  await ctl('cluster init');
  const token = plant('join token', (await ctl<{ token: string }>('token create')).token);
  const namesake = await cluster.add(first.name);
  t.match(await doctor(namesake, ['--token', token], 'host-name', 'socket'), {
    code: '1',
    socket: /^bad: n3xd does not run/,
    'host-name': /^bad: the cluster has a host aldebaran already/,
  });
  await t.rejects(stat(namesake.dataDirectory), 'doctor creates nothing');
  const revoked = await ctl<{ token: string; id: string }>('token create');
  await ctl('token revoke', revoked.id);
  t.match(await doctor(second, ['--token', revoked.token], 'join'), { join: /^bad: .*revoked/, clock: /^unknown/ });
  t.match(await doctor(second, ['--token', token], 'join', 'peer-port', 'mtu'), {
    code: '0',
    join: /^ok/,
    'peer-port': /^ok/,
    mtu: /^ok/,
  });
  await second.json(['cluster', 'join', token]);
  t.match(await second.call(['doctor', '--token', token]), { code: 4, stderr: /in a cluster already/ });
});

await t.test('any host asks any other', async (t) => {
  await ctl('cluster backup', file('backup'));
  t.match(await doctor(first, [second.name], 'backup', 'clone', 'clock'), {
    code: '0',
    clone: /^ok/,
    clock: /^ok/,
    backup: /^ok: the last backup/,
  });
  t.match(await first.call(['doctor', '--all']), { code: 0, stdout: /^host aldebaran: .*^host betelgeuse: /ms });
  t.match(await first.call(['doctor', 'betelgeuze']), { code: 3, stderr: /did you mean betelgeuse/ });
  t.match(await first.call(['doctor', 'betelgeuse', '--all']), { code: 2 });
});

await t.test('a bundle has none of the secrets that were planted', async (t) => {
  await writeFile(file('value'), plant('value of a secret', `p@ss/${randomBytes(9).toString('hex')}+&`));
  await ctl('secret set dbpass --file', file('value'));
  await ctl('user create carolina');
  for (const [line, form] of [
    ['secret recovery-key', /AGE-SECRET-KEY-\w+/],
    ['key create pipeline --role viewer --project default', /n3xk_\w+/],
    ['user invite carolina', /n3xl1\.[\w-]+/],
  ] as const) {
    plant(line, form.exec(JSON.stringify(await ctl(line)))?.[0] ?? '');
  }
  await until('the second host opens the secret', WAIT_MS, () => second.json(['secret', 'get', 'dbpass']));
  for (const [name, form] of [
    ['identity.json', /"privateKey": "(.*)"/],
    ['seal-keys.txt', /(AGE-\S+)/],
    ['tls-keys.pem', /PRIVATE KEY-----\n(.*)/],
  ] as const) {
    plant(name, form.exec(await readFile(join(second.dataDirectory, name), 'utf8'))?.[1] ?? '');
  }
  process.env['XDG_CONFIG_HOME'] = cluster.directory;
  await mkdir(file('n3x'));
  await writeFile(
    file('n3x/contexts.json'),
    `damaged n3xk_${'0'.repeat(16)}_${plant('contexts.json', randomBytes(32).toString('hex'))}`,
  );
  const create = (name: string, ...flags: string[]) =>
    ctl(`vm create ${name} --memory 64M --host ${second.name}`, ...flags);
  await writeFile(file('module.nix'), `throw "${plant('module')}"`);
  await create(
    'payroll',
    '--no-ssh',
    '--module',
    file('module.nix'),
    '--label',
    'customer=initech',
    '--health',
    `command:test ${plant('probe')}`,
  );
  await ctl('vm update payroll --health', `command:test ${plant('next probe')}`);
  await ctl('vm annotate payroll', `note=${plant('annotation')}`);
  await ctl('host annotate aldebaran', `ipmi=admin:${plant('annotation of a host')}`);
  await create(
    'fetcher',
    '--flake',
    `git+http://me:${plant('password in a URL')}@${nowhere}/vms?token=${plant('query')}#x`,
  );
  // This build prints every secret in every form. Its error reaches the cluster with secrets that only its host knows.
  // Nobody knows the replaced probe any more, so only the cluster's own messages could show it.
  const everything = [...planted].flatMap(([where, secret]) => (where === 'probe' ? [] : encoded(secret))).join('\n');
  const error = `denied for ${planted.get('token of Nix')} ${planted.get('netrc')}`;
  await mkdir(file('flake'));
  await writeFile(file('flake/said'), everything);
  await writeFile(
    file('flake/flake.nix'),
    `{ outputs = _: builtins.trace (builtins.readFile ./said) (throw "${error}"); }`,
  );
  await create('chatty', '--flake', `path:${file('flake')}#x`);
  await until('the builds fail', WAIT_MS, async () =>
    (await ctl<{ items: VmView[] }>('vm list')).items.every(({ phase }) => phase === 'failed'),
  );
  await appendFile(join(second.directory, 'n3xd.log'), `${JSON.stringify({ vm: 'payroll', message: everything })}\n`);
  await writeFile(join(second.stateDirectory, 'chatty/console.log'), `the guest says\n${everything}\n`);
  t.match(JSON.stringify(await ctl('events')), error, 'the events have secrets');
  await appendFile(join(second.directory, 'n3xd.log'), 'a line of a long log\n'.repeat(4000));
  const stranger = first.session(['events', '-f', '--name', plant('arguments')]);

  const { path, text, paths } = await support(first, '--logs', 'chatty');
  stranger.kill();
  t.same(leaks(text), []);
  t.match(text, /denied for \[removed\] \[removed\]/, 'the rest of a message stays');
  t.match(text, 'the guest says');
  const wanted = ['doctor.json', 'config.json', 'raft.json', 'n3xd.log', 'metrics-2.txt', 'vms/chatty/build.log'];
  t.same(
    wanted.filter((name) => !paths.includes(`hosts/betelgeuse/${name}`)),
    [],
  );
  t.same(
    (await run('tar', ['-tzf', path])).stdout.trim().split('\n'),
    ['manifest.json', ...paths].map((one) => `n3x-support/${one}`),
  );
  t.equal((await stat(path)).mode & 0o777, 0o600);
  t.match(await first.call(['support', path]), { code: 4, stderr: /exists: .*--force/ });
  t.match(await first.call(['support', file('other'), '--logs', 'chaty']), { code: 3, stderr: /did you mean chatty/ });
  t.match(await first.call(['support', file('no/such')]), { code: 2, stderr: /cannot write to/ });

  await ctl('vm delete payroll --wait');
  await writeFile(join(second.stateDirectory, 'chatty/build.log'), '');
  const anonymous = await support(first, '--anonymous');
  t.same(leaks(anonymous.text), []);
  t.same(
    anonymous.text.match(
      /.*(?:aldebaran|betelgeuse|payroll|chatty|fetcher|carolina|initech|dbpass|pipeline|the guest says).*/g,
    ),
    null,
  );
});

await t.test('without a quorum', async (t) => {
  await first.kill('SIGKILL');
  await until(
    'the quorum is gone',
    WAIT_MS,
    async () => (await second.json<{ leader: unknown }>(['cluster', 'status', '--stale'])).leader === null,
  );
  t.match(await doctor(second, [], 'quorum', 'peer-port'), {
    code: '1',
    quorum: /^bad/,
    'peer-port': /^bad: aldebaran .* refuses/,
  });
  t.match(await doctor(second, [first.name]), { code: '1', answer: /^bad: cannot reach host aldebaran/ });
  const { text, paths, missing } = await support(second);
  t.ok(paths.includes('cluster/vms.json'));
  t.match(missing, 'cannot reach host aldebaran');
  t.same(leaks(text), []);
});

await t.test('without n3xd, and with a broken configuration', async (t) => {
  await appendFile(first.config, `level = "${plant('wrong value')}"\n`);
  await appendFile(join(first.directory, 'n3xd.log'), `wrong: ${planted.get('wrong value')}\n`);
  const { text, paths, missing } = await support(first);
  t.ok(paths.includes('hosts/aldebaran/n3xd.log'));
  t.match(missing, 'cannot reach n3xd');
  t.match(text, /refuses connections, so n3xd has crashed.*has an error in line \d+/s);
  t.same(leaks(text), []);
  await second.kill('SIGKILL');
  t.same(leaks((await support(second)).text), []);
});
