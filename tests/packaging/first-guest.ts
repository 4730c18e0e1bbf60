/** The first guest of an installed package. */
import { join } from 'node:path';
import type { Test } from 'tap';
import { Cluster, outputOf, run } from '../e2e/cluster.ts';

/** Adds a test that the n3xd and n3xctl below npm's `prefix` boot a Linux. */
export async function bootsGuest(t: Test, prefix: string): Promise<void> {
  await t.test('it boots a guest', async (t) => {
    const cluster = await Cluster.create(1, 'linux');
    t.teardown(() => cluster.destroy());
    const host = cluster.host(0);
    host.program = join(prefix, 'bin/n3xd');
    await cluster.form();
    const ctl = (line: string) =>
      outputOf(
        line,
        run(join(prefix, 'bin/n3xctl'), ['--socket', host.socket, ...line.split(' ')], { timeoutMs: 400_000 }),
      );
    await ctl('vm create web --memory 128M --no-ssh --failover stay --wait --timeout 400s');
    t.match(await ctl('vm logs web'), /n3x-guest-ready/);
  });
}
