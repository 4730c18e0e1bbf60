import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFile, rename, stat, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { pinOf, serverCertificate } from '@n3x/serve/certificate';
import { plainAddress } from '@n3x/serve/plain-address';
import t from 'tap';
import { readConfig } from '../../config/load.ts';
import { clientKeyOf } from '../../http/client-address.ts';
import { ownUrls } from '../../http/own-names.ts';
import { keyText, openTlsKeys, TLS_KEYS_FILE } from '../../http/tls-keys.ts';
import { situationOf } from './remote-api.ts';
import { eventually, exchange, head, listening } from './test-remote.ts';

const OK = /^HTTP\/1.1 200/;
const read = (text: string) => readConfig(text, { file: null, base: '/', hostname: 'n1' });

t.test('a saved CA file and saved pins outlive new names and one rotation', async (t) => {
  const lab = await listening(t);
  const pins = lab.remote.facts.api?.pins ?? [];
  const file = join(lab.directory, 'ca.pem');
  await writeFile(file, lab.ca);
  const curl = (pin = '') =>
    promisify(execFile)('curl', [
      '-fsS',
      '--noproxy',
      '*',
      '--cacert',
      file,
      '--pinnedpubkey',
      `sha256//${pin}`,
      `${lab.remote.facts.api?.urls[0]}/v1/health`,
    ]);
  await t.resolves(curl(pins[0]));
  await t.rejects(lab.dial({ maxVersion: 'TLSv1.2' }), /protocol version/);
  await t.rejects(lab.dial({ servername: 'n1.example.org' }), /altnames/);
  lab.must({ type: 'clusterSet', settings: { address: '192.0.2.99' } });
  await lab.configure(`${lab.on}api.names = ["N1.example.org", "2001:db8::1"]`);
  const open = await lab.dial({ servername: 'n1.example.org' });
  const shown = open.getPeerX509Certificate();
  for (const address of ['192.0.2.1', '192.0.2.99', '2001:db8::1', '::1']) t.ok(shown?.checkIP(address), address);
  t.match([shown?.validFrom, shown?.validTo], [/1970/, /9999/]);

  t.equal(await lab.remote.rotate(), true);
  t.match(await exchange(open, head('GET /v1/vms', lab.ops.headers)), OK);
  await t.resolves(curl(pins[1]));
  await t.rejects(curl(pins[0]), { code: 90 });
  t.same(
    (await openTlsKeys(lab.directory)).map(({ key }) => pinOf(key)),
    lab.remote.facts.api?.pins,
  );
  const keys = join(lab.directory, TLS_KEYS_FILE);
  t.equal((await stat(keys)).mode & 0o777, 0o600);
  await writeFile(keys, 'damaged');
  await t.rejects(lab.remote.rotate(), /cannot read the TLS keys/);
  t.equal(await readFile(keys, 'utf8'), 'damaged');
});

t.test('it is off by default and on agents, and waits for a port that is in use', async (t) => {
  const lab = await listening(t);
  for (const off of ['', `role = "agent"\n${lab.on}`]) {
    await lab.configure(lab.on);
    const open = await lab.dial();
    await lab.configure(off);
    await eventually(() => open.destroyed);
    await t.rejects(lab.dial(), { code: 'ECONNREFUSED' });
    t.same(lab.remote.facts, {});
  }
  const other = createServer();
  await once(other.listen(lab.port, '127.0.0.1'), 'listening');
  await lab.configure(lab.on);
  await lab.remote.refresh();
  t.match(lab.problems, { 0: /is an agent/, 1: /api.listen: cannot listen.*EADDRINUSE/, length: 2 });
  other.close();
  await eventually(() => lab.remote.facts.api !== undefined);
  t.match(await lab.ask('GET /v1/vms'), OK);
  lab.cluster.state = null;
  await t.rejects(lab.dial(), 'a host without a cluster takes no keys');
});

t.test('certificate files are read again, and half a renewal changes nothing', async (t) => {
  const lab = await listening(t);
  const [first, second] = await openTlsKeys(lab.two.directory);
  const servername = 'api.example.org';
  const write = async (name: string, text: string) => {
    await writeFile(join(lab.directory, 'new'), text);
    await rename(join(lab.directory, 'new'), join(lab.directory, name));
    await lab.remote.refresh();
  };
  await write('cert', await serverCertificate(first.key, [servername]));
  await write('key', keyText(first.key));
  await lab.configure(`${lab.on}api.certificate_file = "cert"\napi.key_file = "key"`);
  t.same(lab.remote.facts.api, { urls: [`https://${servername}:${lab.port}`], pins: [], certificates: '' });
  t.same(lab.remote.facts.certificate, { fromMs: 0, toMs: Date.parse('9999-12-31T23:59:59Z') });
  await write('cert', await serverCertificate(second.key, [servername]));
  t.match(lab.problems, [/is not the key of the first certificate/]);
  await t.resolves(lab.dial({ servername, ca: first.anchor }));
  await write('key', keyText(second.key));
  t.match(
    await exchange(await lab.dial({ servername, ca: second.anchor }), head('GET /v1/health', { host: servername })),
    OK,
  );
});

t.test('only a trusted proxy names the client', async (t) => {
  const lab = await listening(t);
  const seen = async (chain: string) => {
    await lab.ask('GET /v1/vms', { authorization: 'none', 'x-forwarded-for': chain });
    return lab.one.host.notes.at(-1)?.ip;
  };
  t.equal(await seen('192.0.2.7'), '127.0.0.1');
  await lab.configure(
    `${lab.on}api.trusted_proxies = ["127.0.0.0/8"]\napi.urls = ["https://a.example.org/"]\napi.pinned = false`,
  );
  t.equal(await seen('192.0.2.66, ::ffff:192.0.2.7, 127.0.0.9'), '192.0.2.7');
  t.equal(await seen('[2001:DB8::7]:4711'), '2001:db8::7');
  t.equal(await seen('192.0.2.66, unknown'), '127.0.0.1');
  t.same(lab.remote.facts.api, { urls: ['https://a.example.org'], pins: [], certificates: lab.ca });
  t.same(['fe80::1%eth0', '::ffff:c000:207', '::192.0.2.7'].map(plainAddress), ['fe80::1', '192.0.2.7', '::c000:207']);
  t.equal(new Set(['2001:db8::1', '2001:db8::1:2:3:4', '2001:db8:0:1::'].map(clientKeyOf)).size, 2);
});

t.test('the URLs of a wildcard are the addresses of its family, without that of the cluster', async (t) => {
  const check = read('api.listen = ["0.0.0.0:1", "[::]:2"]');
  if (!check.ok) throw new Error('it must be valid');
  const { config } = check.loaded;
  const addresses = ['ip4/127.0.0.1', 'ip4/192.0.2.1', 'ip4/192.0.2.99', 'ip6/2001:db8::1'].map(
    (one) => `/${one}/tcp/9`,
  );
  const situation = { ...situationOf(config, addresses, undefined), clusterAddress: '192.0.2.99' };
  t.same(ownUrls(situation, config.remote.listen, []), [
    'https://192.0.2.1:1',
    'https://[2001:db8::1]:2',
    'https://127.0.0.1:1',
  ]);
});

t.test('a wrong setting gets one line', async (t) => {
  for (const [line, problem] of [
    ['listen = [":7443"]', /api.listen\[0\].*"0.0.0.0:7443"/],
    ['names = ["*.example.org"]', /without port or wildcard/],
    ['urls = ["http://example.org"]', /not an https URL/],
    ['urls = ["https://example.org/n3x"]', /without a path/],
    ['trusted_proxies = ["0.0.0.0/0"]', /range of a proxy/],
    ['key_file = "key"', /set both/],
    ['sockets = [{ path = "a" }]', /api.sockets\[0\].user/],
    ['sockets = [{ path = "a", user = "a" }, { path = "a", user = "b" }]', /sockets\[1\].path: another socket/],
  ] as const) {
    t.match(read(`[api]\n${line}`), { problems: { 0: problem, length: 1 } }, line);
  }
});
