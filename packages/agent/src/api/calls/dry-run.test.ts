import type { Route } from '@n3x/core/api/route';
import { ROUTES } from '@n3x/core/api/routes';
import t from 'tap';
import { guarded, PLAIN } from '../../access/test-access.ts';
import { withData } from '../../access/test-data.ts';

t.test('a dry run changes nothing, and ends as the request does', async (t) => {
  const lab = await guarded(t);
  const { state, vm, stop } = withData(lab);
  vm('blog.db');
  const uid = vm('blog.old', ['data', 'logs']);
  stop('blog.old');
  lab.vm('shop.web', PLAIN, 1);
  const dev = lab.user('dev', { role: 'member', project: 'blog' }).ask;
  // The log notes the first use of a key.
  await dev('GET', '/v1/vms');
  for (const [ask, path, body, status] of [
    [dev, 'vms', { name: 'blog.new', spec: PLAIN }, 200],
    [dev, 'vms/blog.db/snapshots', { name: 'first' }, 200],
    [dev, 'vms/blog.dbb/snapshots', {}, 404],
    [dev, 'vms/blog.old/volumes', { name: 'more', sizeMib: 64 }, 200],
    [dev, `volumes/${uid}/settings`, { backup: false }, 200],
    [dev, `volumes/${uid}/detach`, undefined, 200],
    [dev, `volumes/${uid}/attach`, { vm: 'blog.old' }, 200],
    [dev, 'volumes/blog.db.data/detach', undefined, 422],
    [dev, 'vms/blog.db/annotations', { set: { notes: 'mine' } }, 200],
    [dev, 'vms/shop.web/migrate', {}, 403],
    [dev, 'vms', { name: 'blog.own', spec: { source: { kind: 'flake', ref: 'path:/vms', attribute: 'a' } } }, 403],
    [lab.root, 'vms/shop.web/migrate', {}, 200],
    [lab.root, 'hosts/n1/drain', {}, 200],
    [lab.root, 'networks', { name: 'lan', spec: { ipv4: { subnet: '10.7.0.0/24' } } }, 200],
  ] as const) {
    const index = state.index;
    const hash = state.hash();
    const tried = await ask('POST', `/v1/${path}?dryRun=true`, body);
    t.same([tried.status, state.index, state.hash()], [status, index, hash], path);
    const real = await ask('POST', `/v1/${path}?dryRun=false`, body);
    const events = [...state.events()]
      .filter((one) => one.index > index)
      .map(({ reason, message }) => ({ reason, message }));
    if (status !== 200) t.equal(tried.text, real.text);
    else t.match(tried.json, { changed: true, index: state.index, dryRun: { events } });
  }

  const { index } = state;
  const target = { repository: '/none/repository', keyFile: '/none/key' };
  t.equal((await lab.root('PUT', '/v1/backup-targets/vault?dryRun=true', target)).status, 200, 'restic does not run');
  t.match((await lab.root('POST', '/v1/users?dryRun=1', { name: 'eve' })).text, 'must be true or false');
  t.match((await lab.root('DELETE', '/v1/vms/blog.db?dryRun=true')).text, 'has no dry run');
  t.equal(state.index, index);
  t.same(
    Object.values<Route>(ROUTES).filter((one) => one.dryRun && !(one.changes && one.answer.type === 'json')),
    [],
  );
});
