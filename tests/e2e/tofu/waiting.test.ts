/** The real tofu with an excluded disk and with pending changes, beside flags that change the same settings. */
import { guarded } from '@n3x/agent/access/test-access';
import { settle, withData } from '@n3x/agent/access/test-data';
import { runCli } from '@n3x/cli/testing/run-cli';
import t from 'tap';
import { outputOf } from '../cluster.ts';
import { HEAD, Workspace } from './workspace.ts';

const timeout = 600_000;
t.setTimeout(timeout);
const lab = await guarded(t);
const { state } = withData(lab, 100_000);
const env = { N3X_SOCKET: lab.one.socket };
const ctl = (line: string) => outputOf(line, runCli(line.split(' '), { env }));

/** One VM in its own workspace. The hosts of this test catch up after each apply. */
async function managed(name: string) {
  const head = `${HEAD}provider "n3x" { wait = false }\n`;
  const tofu = await Workspace.create(lab.one.directory, env, head);
  const write = (settings: string, memoryMib = 512) =>
    tofu.write(
      'main.tf',
      `${head}resource "n3x_vm" "it" {
        name = "${name}"
        ${settings}
        spec {
          memory_mib = ${memoryMib}
          source {
            kind = "inline"
            volumes {
              name     = "films"
              size_mib = 64
            }
          }
        }
      }\n`,
    );
  async function apply(settings: string, memoryMib?: number): Promise<string> {
    await write(settings, memoryMib);
    const said = await tofu.ok('apply');
    settle(lab.cluster);
    return said;
  }
  return { write, apply, plan: () => tofu.ok('plan') };
}

await t.test('an excluded disk', { timeout }, async (t) => {
  const { apply, plan } = await managed('media');
  const films = (backup: boolean) => `volumes "films" { backup = ${backup} }`;
  const isExcluded = () => state.vm('media')?.volumes?.[0]?.protection?.backup === false;
  t.match(await apply(films(false)), /no backup brings that data back/, 'it gets the note of the flag');
  t.ok(isExcluded(), 'from its creation on');
  t.match(await plan(), 'No changes.');
  await ctl('volume set media/films --backup');
  t.match(await apply(films(false)), /backup += false.*no backup brings that data back.*1 changed/s, 'drift');
  t.ok(isExcluded());
  await apply('');
  t.ok(isExcluded(), 'a setting that is left out stays');
  await apply(films(true));
  t.notOk(isExcluded());
  t.match(await plan(), 'No changes.', 'the default may be written out');
  await ctl('volume set media/films --no-backup');
  t.match(await plan(), /backup += false -> true/);
  const tofu = await Workspace.create(lab.one.directory, env, `${HEAD}import {\n to = n3x_vm.it\n id = "media"\n}\n`);
  await tofu.ok('plan -generate-config-out=made.tf');
  t.match(await tofu.read('made.tf'), /backup += false/, 'an import has it');
  t.same([state.vm('media')?.revision, state.vm('media')?.restarts], [undefined, 0], 'the guest never restarts');
});

await t.test('a pending change', { timeout }, async (t) => {
  const { write, apply, plan } = await managed('db');
  const waits = 'at_next_start = true';
  const memory = () => [state.vm('db')?.spec.memoryMib, state.vm('db')?.pending?.spec.memoryMib];
  await apply(waits);
  t.match(await apply(waits, 1024), /memory waits for the next start/);
  t.same(memory(), [512, 1024]);
  t.match(await plan(), 'No changes.');
  t.match(await apply(waits, 512), /pending change of memory of db is dropped/);
  t.same(memory(), [512, undefined], 'the old value takes it back');

  await apply(waits, 1024);
  await ctl('vm revert db');
  t.match(await apply(waits, 1024), /memory_mib += .*1024/, 'a revert is drift');
  await ctl('vm update db --vcpu 2 --at-next-start');
  t.match(await apply(waits, 1024), /pending change of vcpu of db is dropped/, 'so is a change by hand');
  t.match(await apply('', 1024), /memory waits for the next start/, 'the end of the setting alone restarts nothing');
  t.same([...memory(), state.vm('db')?.revision], [512, 1024, undefined]);

  await ctl('vm restart db');
  t.same(memory(), [1024, undefined]);
  t.match(await plan(), 'No changes.');
  await write('', 2048);
  t.match(await plan(), /restarts, because of memory/);
});
