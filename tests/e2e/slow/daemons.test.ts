/** Adoptions with a slow Nix on real daemons, whose requests go through another host. */
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { startCli } from '@n3x/cli/testing/run-cli';
import t from 'tap';
import { Cluster, until } from '../cluster.ts';
import { SHOWN_LINE, SlowProgram } from './slow-program.ts';

t.setTimeout(600_000);

const GUEST = '{"vcpu":1,"mem":64,"disks":0,"path":[],"vsockCid":null,"addresses":[]}';

const cluster = await Cluster.create(2);
t.teardown(() => cluster.destroy());
const n1 = cluster.host(0);
const n2 = cluster.host(1);
const slow = await SlowProgram.create(cluster.directory, '');
const program = (path: string, text: string) => writeFile(path, `#!/bin/sh\n${text}\n`, { mode: 0o755 });
n2.nixBinary = join(cluster.directory, 'nix');
await program(n2.nixBinary, `case $* in eval*slow-guest*) "${slow.path}" || exit ;; esac\necho '${GUEST}'`);
await program(join(cluster.directory, 'nix-store'), '');
const runner = join(cluster.directory, 'runner');
await mkdir(join(runner, 'bin'), { recursive: true });
await mkdir(join(runner, 'share/microvm'), { recursive: true });
await program(join(runner, 'bin/microvm-run'), 'sleep 600');
await n2.configure();
await cluster.form();

const directory = join(n2.stateDirectory, 'wiki');
await mkdir(directory, { recursive: true });
await symlink(runner, join(directory, 'current'));
await writeFile(join(directory, 'flake'), 'git+https://git.example/slow-guest\n');
const ADOPT = ['vm', 'adopt', 'wiki', '--host', 'n2'];

await t.test('Ctrl-C ends the evaluation on the other host', async (t) => {
  const session = n1.session(ADOPT);
  await until('Nix runs', 120_000, async () => slow.runs.begun > 0);
  session.interrupt();
  await session.ended();
  await until('Nix has ended', 120_000, async () => slow.runs.running === 0);
  t.same(slow.runs, { begun: 1, running: 0, finished: 0 });
  t.same(await n1.items(['vm', 'list']), []);
});

await t.test('so does a timeout, which says how to get more time', async (t) => {
  const { code, stderr } = await n1.call([...ADOPT, '--timeout', '5s']);
  t.not(code, 0);
  t.match(stderr, /If evaluating the flake takes longer, give a longer --timeout/);
  await until('Nix has ended', 120_000, async () => slow.runs.running === 0);
  t.same(slow.runs, { begun: 2, running: 0, finished: 0 });
});

await t.test('one evaluation adopts the guest, and a terminal shows what Nix does', async (t) => {
  const run = startCli([...ADOPT, '--socket', n1.socket], { stderrIsTerminal: true, columns: 200 });
  const { code, stdout, stderr } = await run.result;
  t.equal(code, 0, stderr.slice(-300));
  t.match(stdout, /vm wiki: adopted on n2/);
  t.match(stderr, SHOWN_LINE);
  t.same(slow.runs, { begun: 3, running: 0, finished: 1 });
});
