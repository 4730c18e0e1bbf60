/** The real tofu with a guest that boots. */
import t from 'tap';
import { Cluster } from '../cluster.ts';
import { formRemote, HEAD, Workspace } from './workspace.ts';

const VM = `resource "n3x_vm" "it" {
  name = "db"
  spec {
    memory_mib            = 128
    ready_timeout_seconds = 280
    source {
      kind = "inline"
      volumes {
        name        = "data"
        size_mib    = 16
        mount_point = "/data"
      }
    }
  }
}`;

t.test('an apply ends when the guest is ready, and a destroy keeps its volume', async (t) => {
  const cluster = await Cluster.create(1);
  t.teardown(() => cluster.destroy());
  const host = cluster.host(0);
  const tofu = await Workspace.create(cluster.directory, await formRemote(cluster), HEAD + VM);
  await tofu.ok('apply');
  const { phase, volumes } = await host.vm('db');
  const uid = volumes?.[0]?.uid;
  t.equal(phase, 'running');
  t.match(await tofu.ok('plan'), 'No changes.');
  t.match(await tofu.ok('destroy'), `from = "${uid}"`);
  t.same(await host.items(['vm', 'list']), []);
  t.match(await host.items(['volume', 'list']), [{ uid, state: 'kept' }]);
});
