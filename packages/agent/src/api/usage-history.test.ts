import { hostUsageHistorySchema, vmUsageHistorySchema } from '@n3x/core/api/usage-history-routes';
import { Archive } from '@n3x/core/history/archive';
import { withSample } from '@n3x/core/history/steps';
import t from 'tap';
import { guarded, PLAIN } from '../access/test-access.ts';
import { vmFile } from '../observe/history/history-files.ts';
import type { TestHost } from './test-cluster.ts';

/** Gives each of these files one sample, so many minutes ago. That number is also its first metric. */
function hold(host: TestHost, minutesAgo: Record<string, number>, problems: string[] = []): void {
  const read = async (name: string) => {
    const archive = new Archive();
    const ago = minutesAgo[name];
    if (ago !== undefined) archive.add({ minutes: withSample([], Date.now() - ago * 60_000, [ago]) }, Date.now());
    return { archive, problems };
  };
  host.history = { read };
}

const figures = ({ points }: { points: { samples: number; peak: object }[] }) =>
  points.flatMap(({ samples, peak }) => (samples === 0 ? [] : peak));

t.test('the history of a VM comes from its host, and only for those who may see the VM', async (t) => {
  const lab = await guarded(t);
  lab.vm('shop.web', PLAIN, 2);
  lab.vm('shop.off');
  lab.vm('blog.one', PLAIN, 1);
  const [web = '', off = ''] = ['shop.web', 'shop.off'].map((name) => vmFile(lab.cluster.state?.vm(name)?.uid ?? ''));
  hold(lab.one.host, { [web]: 30, [off]: 40 });
  hold(lab.two.host, { [web]: 10, [off]: 20, host: 5, 'pool-default': 7 }, ['cannot save']);
  const dev = lab.user('dev', { role: 'viewer', project: 'shop' });
  const read = async (ask: typeof lab.root, name: string) => {
    const found = vmUsageHistorySchema.parse(JSON.parse((await ask('GET', `/v1/vms/${name}/usage/history`)).text));
    return [...figures(found), ...found.problems];
  };
  t.same(await read(dev.ask, 'shop.web'), [{ busyCpus: 10 }, 'host n2 cannot save']);
  t.same(await read(dev.ask, 'shop.off'), [{ busyCpus: 40 }, { busyCpus: 20 }], 'a VM without a host asks all');
  for (const path of ['vms/blog.one', 'vms/blog.none', 'hosts/n2'])
    t.equal((await dev.ask('GET', `/v1/${path}/usage/history`)).status, 403, path);

  const index = lab.cluster.state?.index;
  const answer = await lab.root('GET', '/v1/hosts/n2/usage/history?seconds=86400');
  const host = hostUsageHistorySchema.parse(JSON.parse(answer.text));
  t.same([host.stepSeconds, figures(host), host.pools.map(figures)], [300, [{ busyCpus: 5 }], [[{ usedBytes: 7 }]]]);
  for (const [path, status] of Object.entries({
    'vms/none/usage/history': 404,
    'hosts/none/usage/history': 404,
    'hosts/n1/usage/history?seconds=59': 400,
    'vms/shop.web/usage/history?seconds=2678401': 400,
  }))
    t.equal((await lab.root('GET', `/v1/${path}`)).status, status, path);
  t.equal(lab.cluster.state?.index, index, 'nothing went through the log');

  lab.one.host.tunnel = () => Promise.reject(new Error('no route'));
  t.same(await read(dev.ask, 'shop.web'), ['no history from n2: cannot reach host n2']);
  t.same(await read(dev.ask, 'shop.off'), [{ busyCpus: 40 }, 'a host that may have history does not answer']);
  lab.must({ type: 'hostReachable', hostId: 2, reachable: false });
  t.same(await read(lab.root, 'shop.off'), [{ busyCpus: 40 }], 'its history began before that host was lost');
  t.same(await read(lab.root, 'blog.one'), ['older history may be on an unreachable host: n2']);
});
