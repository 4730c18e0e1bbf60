/** What a host finds out about itself while it becomes a member must reach the cluster. */
import { loadConfig } from '@n3x/agent/config/load';
import { Daemon } from '@n3x/agent/daemon/daemon';
import { createJournal } from '@n3x/agent/daemon/journal';
import { Member } from '@n3x/agent/daemon/member';
import t from 'tap';
import { Cluster, until } from './cluster.ts';

t.test('the test of the fencing watchdog ends during the start of the member', async (t) => {
  const cluster = await Cluster.create(1);
  const loaded = await loadConfig(cluster.host(0).config);
  const tried = Promise.withResolvers<void>();
  const journal = createJournal({ ...loaded.config.log, host: 'n1' }, (event) => t.fail(event));
  journal.log = (_level, event, fields) => {
    if (event === 'fence.tried' && fields['works'] === true) tried.resolve();
  };
  const start = Member.start.bind(Member);
  Member.start = (...args) => tried.promise.then(() => start(...args));
  const daemon = await Daemon.start(loaded, journal);
  t.teardown(async () => {
    await daemon.stop();
    await cluster.destroy();
  });
  await daemon.init('lab');
  const works = async () => daemon.member?.shell.state.host(1)?.facts?.fence?.works;
  t.equal(await until('the cluster knows the result', 30_000, works), true);
});
