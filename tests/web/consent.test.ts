/** The question for consent: Chromium, and the real API of hosts in memory. */
import { guarded } from '@n3x/agent/access/test-access';
import { settle, withData } from '@n3x/agent/access/test-data';
import t from 'tap';
import { launch } from './browser.ts';
import { person } from './person.ts';

const timeout = 300_000;
t.setTimeout(timeout);
const browser = await launch();
t.teardown(() => browser.close());
const lab = await guarded(t);
const { state, stop } = withData(lab, 100_000);

await t.test('a form with a harm changes nothing until its user accepts', { timeout }, async (t) => {
  lab.vm('db', { source: { kind: 'inline', volumes: [{ name: 'root', sizeMib: 256, mountPoint: '/' }] } }, 1);
  settle(lab.cluster);
  stop('db');
  const me = await person(t, browser, lab.one.socket, lab.one.directory, {});
  await me.follow('VMs');
  await me.follow('db', 'main');
  await me.follow('Hardware', '.tabs');
  await me.press('Add disk');
  await me.fill({ Size: '32M', 'Mount point': '/var/lib/postgresql' });
  const harm = /hides any files that the guest has in \/var\/lib\/postgresql/;
  t.match(await me.dryRun(), harm);
  await me.answer(harm, 'Go back');
  await me.sees('dialog [role=alert]', 'you did not accept');
  t.equal(state.vm('db')?.volumes?.length, 1);
  await me.answer(harm, 'Accept');
  t.equal(state.vm('db')?.volumes?.length, 2);
});
