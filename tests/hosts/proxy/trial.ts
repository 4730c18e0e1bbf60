/** nix/guest-web.nix against pebble. It needs a whole nixpkgs, so it is in no suite: see docs/internals/evaluation.md. */
import { existsSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { until } from '../../e2e/until.ts';
import { whyUnfit } from '../../evaluation/nix.ts';
import { Store } from '../../evaluation/store.ts';
import { CHECKOUT } from '../host-root.ts';
import { Lab } from '../lab.ts';
import { generate } from './generated.ts';
import { MEMBERS, PASSWORD, PATIENCE_MS, Scene, WORLD } from './scene.ts';

const LONG = `${'long'.repeat(15)}.wiki.test`;
const timeout = 1_800_000;
const program = 'nix-instantiate';
const { NIXPKGS = '', MICROVM_NIX = '' } = process.env;
if (!existsSync(NIXPKGS) || !existsSync(MICROVM_NIX) || whyUnfit(program) !== undefined) {
  console.error('the trial needs checkouts in NIXPKGS and MICROVM_NIX, and Nix 2.18 or later on PATH');
  process.exit(2);
}

t.setTimeout(4 * timeout);
const lab = await Lab.start({ hosts: 0 });
t.teardown(() => lab.destroy());
// There are no VMs to watch.
await lab.watch.stop();
const scene = await Scene.start(lab);

/** The folder with the files of a proxy that has these settings. */
async function system(name: string, settings: string): Promise<string> {
  const { directory } = lab.place;
  const flakes = { nixpkgs: realpathSync(NIXPKGS), microvm: realpathSync(MICROVM_NIX), n3x: CHECKOUT };
  const setup = { program, flakes, directory, store: new Store(join(directory, 'store')) };
  await generate(
    setup,
    `security.acme.defaults.server = "https://ca.test:14000/dir"; ${settings}`,
    join(directory, name),
  );
  return join(directory, name);
}

const answers = (url: string, text: string) =>
  until(`${url} answers ${text}`, PATIENCE_MS, async () => (await scene.get(url)).includes(text));
const each = (count: number) => ({ accounts: count, orders: count, certificates: count });
const SHOP = 'https://shop.test/a%2Fb?c=d';
let made: Promise<string> | undefined;
const byHttp = () => (made ??= system('http', 'services.n3x.web.domains."shop.test" = "shop.lan.n3x.internal:3000";'));

await t.test('a proxy starts before its set, and follows its members', { timeout }, async (t) => {
  const proxy = await scene.restart(await byHttp());
  await answers(SHOP, '502 Bad Gateway');
  t.same(await scene.counts(), each(1));
  const [first, second] = MEMBERS;
  const four = async () => new Set(await Promise.all([1, 2, 3, 4].map(() => scene.get(SHOP))));
  await scene.name(first);
  await answers(SHOP, first);
  t.equal(await scene.get(SHOP.replace('https', 'http'), '--location'), `${first} ${SHOP}`);
  t.match(await scene.get('http://other.test/'), '404 Not Found');
  await t.rejects(scene.get('https://other.test/', '--insecure'), /unrecognized name/);
  await scene.name(first, second);
  await answers(SHOP, second);
  t.equal((await four()).size, 2, 'both get clients');
  await scene.world.must(['ip', 'address', 'delete', `${first}/24`, 'dev', 'host0']);
  t.same([...(await four())], [`${second} ${SHOP}`], 'a dead member costs no request');
  await scene.name();
  await answers(SHOP, '502 Bad Gateway');
  await scene.name(second);
  await answers(SHOP, second);
  t.match(await proxy.must(['journalctl', '-t', 'nginx']), 'GET /a%2Fb');
});

await t.test('ten restarts order no second certificate', { timeout }, async (t) => {
  for (let round = 0; round < 10; round++) {
    const proxy = await scene.restart(await byHttp(), { volume: true });
    await answers(SHOP, SHOP);
    const unit = 'acme-order-renew-shop.test.service';
    t.match(await proxy.unit(unit, ['Result']), { Result: 'success' });
    await until('lego has seen no need to renew', PATIENCE_MS, async () =>
      (await proxy.must(['journalctl', '-u', unit])).includes('no renewal'),
    );
  }
  t.same(await scene.counts(), each(1));
});

await t.test('without the volume, each restart orders one', { timeout }, async (t) => {
  for (const count of [2, 3, 4]) {
    await scene.restart(await byHttp());
    t.same(await scene.counts(), each(count));
  }
});

await t.test('DNS-01 takes its login from the secret', { timeout }, async (t) => {
  const byDns = await system(
    'dns',
    `services.n3x.web = { domains = { "a.test" = 3000; "${LONG}" = 3000; }; dns = { provider = "httpreq"; secret = "dns"; }; };
    security.acme.defaults = { dnsResolver = "${WORLD}:8053"; dnsPropagationCheck = false; };`,
  );
  const { accounts, orders, certificates } = await scene.counts();
  const refused = await scene.restart(byDns, { password: 'wrong' });
  t.match(await refused.unit('acme-order-renew-a.test.service', ['SubState', 'RestartUSec']), {
    SubState: 'auto-restart',
    RestartUSec: '15min',
  });
  await t.rejects(scene.get('https://a.test/'), /certificate problem/);
  for (const round of ['with the right password', 'after a restart']) {
    const proxy = await scene.restart(byDns, { volume: true });
    for (const url of ['https://a.test/', `https://${LONG}/`]) await answers(url, `127.0.0.1 ${url}`);
    t.same(await scene.counts(), { accounts: accounts + 1, orders: orders + 3, certificates: certificates + 2 }, round);
    t.notMatch(await proxy.must(['journalctl', '-u', 'acme-*']), PASSWORD);
  }
});
