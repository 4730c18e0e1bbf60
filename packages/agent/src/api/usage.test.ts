import { usageSchema } from '@n3x/core/api/usage-routes';
import t from 'tap';
import { guarded, PLAIN } from '../access/test-access.ts';
import { tunnelPair } from './test-cluster.ts';

const usageOf = ({ text }: { text: string }) => usageSchema.parse(JSON.parse(text));
const namesOf = (answer: { text: string }) =>
  [...usageOf(answer).hosts, ...usageOf(answer).items].map(({ name }) => name);

t.test('usage of the cluster, a host and a VM', async (t) => {
  const lab = await guarded(t);
  lab.vm('blog.one', PLAIN, 1);
  lab.vm('blog.two', PLAIN, 2);
  lab.vm('shop.web', PLAIN, 2);
  lab.vm('pending');
  const dev = lab.user('dev', { role: 'viewer', project: 'shop' });
  // The log records the first use of a key.
  await dev.ask('GET', '/v1/whoami');
  const index = lab.cluster.state?.index;
  const get = (path: string) => lab.root('GET', path);
  const all = await get('/v1/usage');
  t.same(namesOf(all), ['n1', 'n2', 'blog.one', 'blog.two', 'shop.web']);
  t.same(namesOf(await get('/v1/usage?host=n2&project=blog')), ['n2', 'blog.two']);
  t.same(namesOf(await dev.ask('GET', '/v1/usage')), ['shop.web']);
  t.match(JSON.parse((await dev.ask('GET', '/v1/vms/shop.web/usage')).text), {
    usage: { host: 'n2', perSecond: { cpuSeconds: 0.5 } },
  });
  t.match(JSON.parse((await get('/v1/hosts/n2/usage')).text), {
    host: { name: 'n2', busyCpus: 1 },
    items: { length: 2 },
  });
  t.equal(usageOf(all).hosts[0]?.pools, undefined, 'pools are measured only on request');
  t.match(usageOf(await get('/v1/usage?pools=true')).hosts, { 1: { name: 'n2', pools: [{ freeBytes: 2 ** 29 }] } });
  t.equal((await get('/v1/vms/pending/usage')).text, '{"usage":null}');
  for (const path of ['usage?host=n3', 'usage?project=no', 'vms/no/usage', 'hosts/no/usage'])
    t.equal((await get(`/v1/${path}`)).status, 404, path);
  t.equal(lab.cluster.state?.index, index, 'nothing went through the log');

  /** Asks while n2 gives this answer. */
  const withAnswer = (status: number, document: unknown, missingBytes = 0) => {
    const body = JSON.stringify(document);
    lab.one.host.tunnel = async () => {
      const [near, far] = tunnelPair();
      far.once('data', () =>
        far.write(`HTTP/1.1 ${status} X\r\ncontent-length: ${body.length + missingBytes}\r\n\r\n${body}`),
      );
      return near;
    };
    return get(`/v1/usage?waitMs=${missingBytes > 0 ? 1000 : 60_000}`);
  };
  const { items, ...rest } = usageOf(all);
  const tooMuch = { ...rest, items: [...items, ...items].map((item) => ({ ...item, host: 'n2' })) };
  t.same(namesOf(await withAnswer(200, tooMuch)), namesOf(all), 'a host speaks only for itself');
  t.match(usageOf(await withAnswer(200, { items: 1 })).unanswered, [{ host: 'n2', message: /not valid/ }]);
  const stuck = await withAnswer(200, {}, 1);
  t.same(usageOf(stuck).unanswered, [{ host: 'n2', message: 'no answer within 1000 ms' }]);
  t.same(namesOf(stuck), ['n1', 'blog.one']);
});

t.test("the usage has the guest's own figure of its memory, if it gives one", async (t) => {
  const lab = await guarded(t);
  for (const name of ['quiet', 'web']) lab.vm(name, PLAIN, 2);
  lab.two.host.guestMemory = async ({ name }) => (name === 'web' ? 2 ** 25 : undefined);
  const { items } = usageOf(await lab.root('GET', '/v1/usage'));
  t.strictSame(Object.fromEntries(items.map((one) => [one.name, one.guestMemoryBytes])), {
    quiet: undefined,
    web: 2 ** 25,
  });
});

t.test("a guest's report comes from its host, which cannot pass on control characters", async (t) => {
  const lab = await guarded(t);
  lab.vm('web', PLAIN, 2);
  lab.vm('pending');
  const guestOf = async (name: string) => JSON.parse((await lab.root('GET', `/v1/vms/${name}/guest`)).text).guest;
  lab.two.host.askGuest = async ({ name }) => ({ hostName: name });
  t.strictSame(await guestOf('web'), { hostName: 'web' });
  t.equal(await guestOf('pending'), null);
  lab.two.host.askGuest = async () => ({ hostName: '\u001b[2J' });
  t.equal((await guestOf('web')).problem.code, 'NotAsked');
});
