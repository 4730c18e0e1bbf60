/** Clients of a set's name and port, while real guests are updated, moved and deleted. */
import { readFile } from 'node:fs/promises';
import t from 'tap';
import { until } from '../../e2e/until.ts';
import { Lab } from '../lab.ts';

const NAME = 'web.lan.n3x.internal';
const SHARED = '10.77.0.200';
const timeoutMs = 400_000;
t.setTimeout(3 * timeoutMs);

const lab = await Lab.start({ hosts: 2 });
t.teardown(() => lab.destroy());
const n1 = lab.host('n1');
const n2 = lab.host('n2');
const ctl = (line: string) => n1.must(['n3xctl', ...line.split(' ')], { timeoutMs });

await t.test('no request fails during planned work', async (t) => {
  await lab.form();
  await ctl(`cluster set address=${SHARED}`);
  await ctl('network create lan --ipv4 10.7.0.0/24 --vxlan auto --wait');
  await ctl('vm create base --replicas 0 --net lan --no-ssh --memory 128M --ready http:80 --ready-timeout 200s');
  await ctl('vm create web --like base --replicas 2 --publish 80,cluster --wait');
  t.match(await ctl('vm show web'), `${NAME}, ${SHARED}:80/tcp`);
  await until('the name and the port lead to the set', timeoutMs, async () => {
    const both = `busybox nslookup -type=a ${NAME} 10.7.0.1 && timeout 3 busybox wget -Y off -qO- ${SHARED}`;
    return (await n2.run(['sh', '-c', both])).code === 0;
  });

  await n2.write({ 'srv/client.mjs': await readFile(new URL('set-client.mjs', import.meta.url), 'utf8') });
  const command = ['/opt/n3x/lib/node', '/srv/client.mjs', '10.7.0.1', '/srv/stop', NAME, SHARED] as const;
  const client = n2.run(command, { timeoutMs: 2 * timeoutMs });
  await until('the client runs', timeoutMs, async () => (await n2.run(['test', '-e', '/srv/stop.begun'])).code === 0);
  await ctl('vm update web --memory 136M --wait');
  const { hostName } = await n1.ask<{ hostName: string }>('/v1/vms/web-0');
  await ctl(`vm migrate web-0 --to ${hostName === 'n1' ? 'n2' : 'n1'} --cold --wait`);
  await ctl('vm scale web --replicas 1 --yes --wait');
  await n2.write({ 'srv/stop': '' });
  const { stdout, stderr } = await client;
  t.comment(stdout, stderr);
  const answers = JSON.parse(stdout).map((counts: object) => Object.keys(counts).sort().join());
  t.same(answers, ['web-0,web-1', 'web-0,web-1'], 'only the members have answered, and both');
});
