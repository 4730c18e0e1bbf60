import { text } from 'node:stream/consumers';
import t from 'tap';
import { guarded } from '../access/test-access.ts';
import { withData } from '../access/test-data.ts';

t.test("members see and change only their project's snapshots", async (t) => {
  const lab = await guarded(t);
  const data = withData(lab);
  const dev = lab.user('dev', { role: 'member', project: 'blog' });
  const watch = text(await dev.open('/v1/watch?from=0'));
  const theirs = data.vm('shop.db');
  const own = data.vm('blog.db');
  const secret = data.snapshot('shop.db', 'treasure');
  const mine = data.snapshot('blog.db', 'old');
  await lab.root('POST', `/v1/volumes/${theirs}/settings`, { replicateSeconds: 60 });
  data.replica('shop.db');
  const seen: string[] = [];
  const ask = async (method: string, path: string, body?: unknown) => {
    const answer = await dev.ask(method, `/v1/${path}`, body);
    seen.push(answer.text);
    return answer;
  };
  t.match((await ask('GET', 'snapshots')).json, { items: { length: 1, 0: { id: mine, state: 'ready' } } });
  t.equal((await ask('GET', `snapshots/${secret}`)).status, 404);
  t.equal((await ask('GET', 'snapshots/treasur')).status, 404, 'and no hint names it');
  t.equal((await ask('GET', 'volumes/db-data')).at('uid'), own, 'a short name means the volume that it sees');
  for (const [method, path, body] of [
    ['GET', `snapshots?volume=${theirs}`],
    ['DELETE', `snapshots/${secret}`],
    ['POST', `volumes/${theirs}/snapshots`, {}],
    ['POST', `volumes/${own}/restore`, { snapshot: secret, as: 'mine' }],
    ['POST', `volumes/${theirs}/restore`, { snapshot: mine }],
  ] as const) {
    t.equal((await ask(method, path, body)).status, 403, `${method} ${path}`);
  }
  t.equal((await ask('POST', 'vms/blog.db/restore', { snapshot: secret })).status, 404);
  t.match((await ask('GET', 'events?kind=snapshot')).json, { items: { length: 1, 0: { about: { name: mine } } } });
  t.equal((await lab.root('DELETE', `/v1/snapshots/${secret}`)).status, 200);
  t.equal((await ask('DELETE', 'snapshots/old')).status, 200);
  await dev.ask('POST', '/v1/logout');
  const lines = (await watch).split('\n').filter((line) => line.includes('"removed"') && line.includes('"snapshot"'));
  t.match(lines, { length: 1, 0: new RegExp(`"${mine}"`) });
  t.same([...seen, await watch].join().match(/.{0,60}(treasure|shop)/g), null);
});

t.test('a restore with the build needs the rights for that build', async (t) => {
  const lab = await guarded(t);
  const data = withData(lab);
  const dev = lab.user('dev', { role: 'member', project: 'blog' });
  const volumes = [{ name: 'data', sizeMib: 64 }];
  data.vm('blog.db', ['data'], {
    source: { kind: 'inline', volumes, modules: [{ kind: 'text', name: 'm', text: '{}' }] },
  });
  data.snapshot('blog.db', 'old');
  t.equal(
    (await dev.ask('POST', '/v1/vms/blog.db/spec', { spec: { source: { kind: 'inline', volumes } } })).status,
    200,
  );
  data.stop('blog.db');
  const restore = (withBuild: boolean) => dev.ask('POST', '/v1/vms/blog.db/restore', { withBuild });
  t.equal((await restore(true)).at('error.details.action'), 'vm.privileged');
  t.match((await restore(false)).json, { snapshot: { name: 'old' }, replaced: [{ name: 'data', by: 'restore' }] });
});

t.test('a restore with the build names the hardware that returns', async (t) => {
  const lab = await guarded(t);
  const data = withData(lab);
  const source = { kind: 'inline', volumes: [{ name: 'data', sizeMib: 64 }] } as const;
  data.vm('blog.db', ['data'], { source, memoryMib: 256 });
  data.snapshot('blog.db', 'old');
  t.equal((await lab.root('POST', '/v1/vms/blog.db/spec', { spec: { source, memoryMib: 320 } })).status, 200);
  data.stop('blog.db');
  const { json } = await lab.root('POST', '/v1/vms/blog.db/restore', { withBuild: true });
  t.match(json, { notes: [/^these settings return to those of the snapshot: memory$/] });
});
