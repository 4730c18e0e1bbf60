/** The page and its WebSockets on the real listener, and the invitations behind its links. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { newKey } from '@n3x/agent/access/test-access';
import { eventually, exchange, head, listening } from '@n3x/agent/api/remote/test-remote';
import { ownCredentials } from '@n3x/agent/http/credentials';
import { CERTIFICATE_FILE, keepCertificate } from '@n3x/agent/http/kept-certificate';
import { openTlsKeys } from '@n3x/agent/http/tls-keys';
import { webUiUrl } from '@n3x/core/access/page-address';
import { sampleFacts, sampleSettings } from '@n3x/core/machine/sample';
import t from 'tap';
import { WebSocket } from 'ws';

t.test('a host serves the page', async (t) => {
  const lab = await listening(t);
  const own = `127.0.0.1:${lab.port}`;

  await t.test('files need no key, and other origins may only link to them', async (t) => {
    const get = async (path: string, headers = {}) => exchange(await lab.dial(), head(`GET ${path}`, headers));
    const from = (dest: string) => ({ 'sec-fetch-site': 'same-site', 'sec-fetch-dest': dest });
    for (const [status, path, headers] of [
      [200, '/', from('document')],
      [200, '/vms/web', { accept: 'text/html' }],
      [200, '/manual/', {}],
      [403, '/', from('iframe')],
      [403, '/assets/main.js', from('script')],
      [403, '/', { ...from('document'), host: 'other.example' }],
      [403, '/v1/vms', { ...from('document'), ...lab.ops.headers }],
      [404, '/manual/../page.json', {}],
      [401, '/v1/vms', { accept: 'text/html' }],
      [401, '/vms', {}],
    ] as const) {
      t.match(await get(path, headers), `HTTP/1.1 ${status}`, path);
    }
    t.match(await get('/assets/style.css', { 'accept-encoding': 'gzip' }), /frame-ancestors 'none'.*encoding: gzip/s);
    t.match(await lab.root('GET', '/'), { status: 404 }, 'the socket has no page');
  });

  await t.test('a console on another host obeys origins, roles and revocations', async (t) => {
    lab.vm('shop.web', { source: { kind: 'flake', ref: 'github:me/vms', attribute: 'web' } }, 2);
    const ann = lab.user('ann', { role: 'operator', project: 'shop' });
    const attach = (key: string, origin = `https://${own}`, what = 'console') => {
      const socket = new WebSocket(`wss://${own}/v1/vms/shop.web/${what}`, ['n3x-console', key], {
        origin,
        ca: lab.ca,
      });
      const seen: unknown[] = [];
      for (const event of ['message', 'error']) socket.on(event, (data) => seen.push(data));
      return {
        socket,
        shows: (pattern = /./) => eventually(() => pattern.test(seen.join(''))).then(() => seen.join('')),
      };
    };
    const refused = [
      attach(newKey().text),
      attach(lab.invite('ann').text),
      attach(ann.text, 'https://127.0.0.1:8080'),
      attach(ann.text, undefined, 'tunnel'),
      attach(lab.user('bob', { role: 'viewer' }).text),
    ];
    t.match(await Promise.all(refused.map(({ shows }) => shows())), ['401', '401', '403', '404', 'N3X_FORBIDDEN']);
    const { socket, shows } = attach(ann.text);
    await once(socket, 'open');
    socket.send(Buffer.from('root'));
    t.equal(await shows(/root/), '{"input":true}login: root');
    lab.must({ type: 'keyRevoke', id: ann.id });
    await once(socket, 'close');
    t.match(await shows(), 'your access has ended');
  });

  await t.test('nobody gains rights by inviting a device', async (t) => {
    const grant = { role: 'viewer', project: 'shop' } as const;
    const eve = lab.user('eve', grant);
    const used = newKey();
    const unused = newKey();
    const machine = newKey();
    const invite = (ask: typeof lab.root, { secretHash } = newKey(), more = {}) =>
      ask('POST', '/v1/invitations', { secretHash, ...more });
    const login = (link: typeof used) => lab.bearer(link).ask('POST', '/v1/login', { secretHash: newKey().secretHash });
    await lab.ops.ask('POST', '/v1/keys', { name: 'ci', grant, secretHash: machine.secretHash });
    t.match(await invite(lab.bearer(machine).ask), { status: 403 }, "an admin's weak key");
    t.match(await invite(lab.root), { status: 403 });
    t.match(await invite(eve.ask, used, { grant: { role: 'admin' } }), { status: 400 });
    for (const link of [used, unused]) t.match(await invite(eve.ask, link), { status: 200 });
    t.match(await invite(lab.bearer(used).ask), { status: 401 });
    t.same((await login(used)).at('grants'), [grant]);
    lab.must({ type: 'keyRevoke', id: eve.id });
    t.match(await login(unused), { status: 401 }, 'a link ends with the login that made it');
  });

  await t.test("links lead to the cluster's address only if all servers answer there", async (t) => {
    const { state } = lab.cluster;
    if (state === null) throw new Error('no cluster');
    const clusterUrl = 'https://192.0.2.9:8443';
    const report = (hostId: number) => {
      const api = { urls: [`https://192.0.2.${hostId}:8443`], clusterUrl, pins: [], certificates: '' };
      lab.must({
        type: 'hostReport',
        hostId,
        addresses: [],
        settings: sampleSettings(),
        facts: { ...sampleFacts(), api },
      });
      return webUiUrl([...state.hosts()]);
    };
    t.same([report(1), report(2)], ['https://192.0.2.1:8443', clusterUrl]);
    const dev = lab.user('dev', { role: 'member' });
    const publish = (hostPort: number) => {
      const source = { kind: 'inline', interfaces: [{ type: 'user' }], forwards: [{ hostPort, guestPort: 443 }] };
      return dev.ask('POST', '/v1/vms', { name: 'site', spec: { source } });
    };
    t.match((await publish(8443)).at('error.message'), 'Port 8443 belongs to the remote API');
    t.match(await publish(8444), { status: 201 });
  });

  await t.test('the certificate changes only with its key or names', async (t) => {
    const { directory } = lab.two;
    const [first, next] = await openTlsKeys(directory);
    const kept = async (names: string[], key = first, isExact = true) => {
      const { cert } = await ownCredentials(directory, [key, next], { names, isExact });
      await keepCertificate(directory, cert);
      return cert;
    };
    await writeFile(join(directory, CERTIFICATE_FILE), 'damaged');
    const before = await kept(['a', 'b']);
    t.equal(await kept(['b', 'a']), before);
    t.equal(await kept(['a'], first, false), before, 'a host that starts knows only some of its names');
    t.equal(new Set([before, await kept(['a']), await kept(['a'], next)]).size, 3);
  });
});
