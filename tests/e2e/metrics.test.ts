/** The port, the textfile and the route of real daemons, before and after their cluster has keys. */
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { type RequestOptions, request } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { testPort } from '@n3x/agent/transport/test-port';
import t from 'tap';
import { Cluster, GUEST, n3xd, until } from './cluster.ts';

const WAIT_MS = 60_000;
const TOKEN = 'a-token-for-this-test';
t.setTimeout(400_000);

const cluster = await Cluster.create(2);
t.teardown(() => cluster.destroy());
const n1 = cluster.host(0);
const n2 = cluster.host(1);
const port = await testPort();
const tokenFile = join(cluster.directory, 'token');
const textfile = join(cluster.directory, 'n3x.prom');
const LISTEN = `[metrics]\nlisten = "127.0.0.1:${port}"\n`;

/** The status and the body of an answer. */
function get(options: RequestOptions = {}): Promise<string> {
  return new Promise((resolve, reject) => {
    request({ host: '127.0.0.1', port, path: '/metrics', agent: false, ...options }, (answer) => {
      text(answer).then((body) => resolve(`${answer.statusCode} ${body}`), reject);
    })
      .once('error', reject)
      .end();
  });
}

const bearer = (secret: string) => ({ headers: { authorization: `Bearer ${secret}` } });
const api = (query: string, more = {}) => get({ socketPath: n1.socket, path: `/v1/metrics${query}`, ...more });
const shows = (pattern: RegExp, ask = get) => until(String(pattern), WAIT_MS, async () => pattern.test(await ask()));

async function reload(config: string): Promise<void> {
  await n2.configure(config);
  await n2.kill('SIGHUP');
}

t.test('the port serves only metrics, even before there is a cluster', async (t) => {
  await n2.configure(LISTEN);
  await Promise.all([n1.start(), n2.start()]);
  t.match(await get(), /^200 .*n3x_build_info{host="n2".*n3x_store_size_bytes.*n3x_pool_free_bytes.*process_open_fds/s);
  t.notMatch(await get(), /n3x_raft/);
  t.match(await get({ path: '/v1/vms' }), /^404 this port serves only/);
  t.match(await get({ method: 'POST' }), /^405/);
  t.match(await get({ headers: { host: 'page.example.org' } }), /^403/);
  const late = await cluster.add('n3', LISTEN);
  const { code, stderr } = await n3xd(['--config', late.config]);
  t.not(code, 0);
  t.match(stderr, /metrics\.listen: cannot listen at 127\.0\.0\.1 port \d+/);
});

t.test('a key sees the VMs of its project, on any host', async (t) => {
  await n1.json(['cluster', 'init']);
  await n2.json(['cluster', 'join', await n1.token(), '--timeout', '1m']);
  await n1.json(['project', 'create', 'shop']);
  await reload(`capacity = { vcpu = 4 }\n${LISTEN}`);
  for (const project of ['default', 'shop']) {
    const flake = ['--flake', `path:${GUEST}#missing`, '--memory', '128M'];
    await n1.json(['vm', 'create', 'web', '--project', project, '--host', 'n2', ...flake]);
  }
  await shows(/n3x_builds_total{host="n2",result="failed"} [1-9].*n3x_vm_up{host="n2",project="shop",vm="web"} 0/s);
  t.match(await api(''), /n3x_api_request_duration_seconds_count{host="n1",tag="vms",code="201"} 2.*n3x_vms{/s);
  t.match(await api('?host=n2'), /n3x_raft_is_leader{host="n2"} 0.*project="default"/s);
  t.match(await api('?host=n9'), /^404/);
  const created = await n1.call(['key', 'create', 'graphs', '--role', 'viewer', '--project', 'shop']);
  const seen = await api('?host=n2', bearer(/n3xk_\S+/.exec(created.stdout)?.[0] ?? ''));
  t.match(seen, /^200 .*n3x_vm_info{host="n2",project="shop"/s);
  t.notMatch(seen, /^(?:n3x|process)_(?!.*project="shop")/m);
});

t.test('now the port needs its token, which also works without a quorum', async (t) => {
  await shows(/^401 .*set metrics\.token_file/);
  await reload(`${LISTEN}token_file = "${tokenFile}"\ntextfile = "${textfile}"\nvm_usage = false`);
  await shows(/^500/);
  await shows(/metrics\.token_file: cannot read/, () => n2.log());
  await writeFile(tokenFile, '\n');
  t.match(await get(), /^500/, 'an empty token lets nobody in');
  await writeFile(tokenFile, `${TOKEN}\n`);
  t.match([await get(), await get(bearer('wrong'))], [/^401/, /^401/]);
  await n1.kill('SIGKILL');
  await shows(/n3x_raft_has_leader{host="n2"} 0/, () => get(bearer(TOKEN)));
  await shows(/n3x_vm_up/, () => readFile(textfile, 'utf8'));
  t.notMatch(await readFile(textfile, 'utf8'), /process_|n3x_vm_info/);
});

t.test('a reload keeps the old port if the new one is taken, and can turn everything off', async (t) => {
  await reload(`[metrics]\nlisten = "127.0.0.1:${n2.port}"`);
  await shows(/metrics\.listen: cannot listen/, () => n2.log());
  t.match(await get(bearer(TOKEN)), /^200/);
  await reload('');
  await until('the file is gone', WAIT_MS, async () => !existsSync(textfile));
  await t.rejects(get(), { code: 'ECONNREFUSED' });
});
