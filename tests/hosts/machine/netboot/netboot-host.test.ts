/** A host that gets its system from the boot servers at each boot. */
import t from 'tap';
import type { Settings } from '../../../nixos/settings.ts';
import { Rollouts, versionOf } from '../../rollout.ts';
import { FLAKE } from './flake.ts';
import { accept, DATA, LONG_MS, Scene, WIPE } from './scene.ts';

t.setTimeout(6 * LONG_MS);
t.plan(11);

const scene = await Scene.start(t, 'bios', { netboots: true, label: 'first' });
const { machine, lab } = scene;
const n1 = scene.lab.host('n1');
const data = await scene.checksums(DATA);
const booted = async () => versionOf(await machine.must(['readlink', '/run/booted-system']));

async function rollOut(label: string, settings: Settings = {}): Promise<Record<string, string>> {
  await scene.offer({ netboots: true, label, ...settings });
  // A busy emulated host is unreachable now and then.
  const patience = '--offline wait --host-timeout 10m --timeout 2m';
  await scene.ctl(`rollout start n3 --name ${label} --flake ${FLAKE} --soak 1s ${patience}`);
  return new Rollouts(lab).ended(t, label);
}

await machine.boot();
t.equal(await scene.ctl(`${accept(await scene.discovered())} ${WIPE} --wait`), 'host n3: joined\n', 'it joins');
await scene.ctl('host discover --stop');
await scene.isMember();
t.equal(await booted(), 'first', 'it runs the system of its class');

t.same(await rollOut('good'), { n3: 'updated' }, 'it takes a rollout');
t.equal(await booted(), 'good', 'it has booted the new system');

t.same(await rollOut('dead', { faults: ['no-boot'] }), { n3: 'returned' }, 'it returns from a bad system');
t.match(await machine.console(), /starting \S+-dead\/init.*Kernel panic/s, 'whose kernel has panicked');
t.equal(await booted(), 'good', 'it has booted the kept system');

// As after a power cut in the whole house: the other boot server starts without a quorum too.
await Promise.all([machine.crash(), n1.crash()]);
await lab.host('n2').daemon('restart');
await machine.boot();
t.equal(await booted(), 'good', 'it boots while the only voter is off');
const write = await lab.host('n2').ctl(['token', 'create', '--timeout', '20s']);
t.match(write.stderr, /quorum|leader/, 'the cluster has no quorum');
await n1.boot();
await machine.answers();
const listed = await machine.must(['n3xctl', 'host', 'list', '--timeout', '5m'], { timeoutMs: LONG_MS });
t.match(listed, /^n3 /m, 'it is still a member');
t.equal(await scene.checksums(DATA), data, 'the other disk is unchanged');
