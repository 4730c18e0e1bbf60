/** Real daemons send warnings to a server of this test. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { testPort } from '@n3x/agent/transport/test-port';
import t from 'tap';
import { Cluster, until } from './cluster.ts';

t.test(
  'the loss of the leader and its return are told once, beside a silent webhook',
  { timeout: 400_000 },
  async (t) => {
    const heard: string[] = [];
    const server = createServer(async (request, response) => {
      const { notices } = (await json(request)) as { notices: { event: string; key?: string }[] };
      if (request.url !== '/good-hush') return;
      heard.push(...notices.map(({ event, key }) => `${event} ${key}`));
      response.end();
    });
    const port = await testPort();
    await once(server.listen(port, '127.0.0.1'), 'listening');
    t.teardown(() => void server.close().closeAllConnections());
    const cluster = await Cluster.create(3);
    t.teardown(() => cluster.destroy());
    await cluster.form();
    const leader = await cluster.leader();
    const other = cluster.host(leader.name === 'n1' ? 2 : 1);
    for (const name of ['good', 'silent']) {
      const file = join(other.directory, `${name}.url`);
      await writeFile(file, `http://127.0.0.1:${port}/${name}-hush\n`);
      await other.ok(['notify', 'add', name, 'webhook', '--url-file', file, '--after', '1s']);
    }
    t.match(await other.ok(['notify', 'test', 'good']), /has delivered the test message/);
    const failed = await other.ctl(['notify', 'test', 'silent'], { timeoutMs: 100_000 });
    t.match(failed.stderr, /channel silent: n\d could not send: no answer within 15 s/);
    t.not(failed.code, 0);
    t.match((await other.ctl(['doctor'])).stdout, /channel silent: n\d could not send/);
    const hears = (line: string) => until(line, 120_000, async () => heard.includes(line));
    await hears('began channel/silent/state');
    const key = `host/${leader.name}/state`;
    await leader.kill('SIGKILL');
    await hears(`began ${key}`);
    t.match(await other.ok(['cluster', 'status']), `HostUnreachable of host ${leader.name}`);
    await leader.start();
    await hears(`ended ${key}`);
    t.same(
      heard.filter((line) => line.endsWith(key)),
      [`began ${key}`, `ended ${key}`],
    );
    const texts = [
      await leader.log(),
      await other.log(),
      await other.ok(['events']),
      await other.ok(['notify', 'list']),
    ];
    t.notMatch(texts.join(), 'hush');
  },
);
