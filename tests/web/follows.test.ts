/** The page of follows: Chromium, and the real API of a cluster that follows a branch in memory. */
import { closedWindow, servedFollow } from '@n3x/agent/api/test-follow';
import { runCli } from '@n3x/cli/testing/run-cli';
import { BROKEN_MIB, declaredVm } from '@n3x/core/host/follow/test-cluster';
import t from 'tap';
import { until } from '../e2e/until.ts';
import { launch, PATIENCE_MS } from './browser.ts';
import { person } from './person.ts';

const timeout = 600_000;
t.setTimeout(timeout);
const browser = await launch();
t.teardown(() => browser.close());
const { lab, socket, directory } = await servedFollow(t);
const MARKUP = '<marquee>begin</marquee>';

await t.test('a follow shows its commits and drift, and is approved, paused and resumed', { timeout }, async (t) => {
  lab.push({ objects: [declaredVm('web'), declaredVm('db')], systems: { n1: 'a', n2: 'a' }, subject: MARKUP });
  const me = await person(t, browser, socket, directory);
  const { page } = me;
  await me.follow('Follows');
  await me.sees('tr', /infra.*current.*1aaaaaa/);
  await me.follow('infra', 'main');
  await me.sees('dd', MARKUP);
  t.equal(await page.locator('marquee').count(), 0);

  const { modifiedIndex } = lab.follow;
  await runCli(['vm', 'update', 'db', '--memory', '300M', '--socket', socket]);
  await me.sees('tr', /vm db.*drift it was changed by hand/);
  t.equal(lab.follow.modifiedIndex, modifiedIndex, 'a change of a VM alone has reached the page');
  lab.run();

  lab.apply({ type: 'followSet', name: 'infra', changes: { window: closedWindow() } });
  const next = { objects: [declaredVm('web', 512)], systems: { n1: 'a', n2: 'kernel' } };
  lab.push({ ...next, subject: 'web: more memory, and no db' });
  await me.follow('Cluster');
  await me.follow('infra', 'table[aria-label="Needs attention"]');
  await me.sees('tr', /n2.*1aaaaaa.*reboot/);
  await me.sees('tr', /vm web.*memoryMib \(restarts or stops it\)/);
  await me.look('follow');
  await page.setViewportSize({ width: 400, height: 1500 });
  await me.look('follow');

  await me.press('Approve');
  await me.sees('dialog', /Commit 2aaaaaa web: more memory, and no db.*deletes vm db/);
  await me.look('follow-approve');
  const newer = lab.push(next);
  await me.sees('dd', '3aaaaaa');
  await me.press('Approve', 'dialog');
  await me.sees('.toast', 'commit 2aaaaaa does not wait for an approval');
  t.equal(lab.follow.change?.approved, undefined, 'the dialog approves only the commit that it has shown');
  await me.press('Close', '.toast');
  await page.setViewportSize({ width: 1280, height: 800 });
  await me.press('Approve');
  await me.press('Approve', 'dialog');
  await me.sees('.notice', 'waits for the window');
  await me.sees('dd', /opens in \dd/);

  await me.press('Pause');
  await me.sees('.notice', 'The follow is paused');
  lab.apply({ type: 'followSet', name: 'infra', changes: { window: null } });
  await me.press('Resume');
  await me.press('Resume', 'dialog');
  // The commit had not begun, so it gets a new plan, which needs its own approval.
  await me.sees('.notice', 'The branch is being fetched');
  lab.run();
  await me.press('Approve');
  await me.press('Approve', 'dialog');
  await until('the commit is approved', PATIENCE_MS, async () => lab.follow.change?.approved === true);
  lab.run(3);
  await me.sees('.strip', /deploying\s+infra/);
  lab.run();
  await me.sees('tr', /3aaaaaa.*deployed/);
  t.same([lab.follow.deployed?.commit, lab.state.vm('db')], [newer, undefined]);

  lab.push({ objects: [declaredVm('web', BROKEN_MIB)] });
  await me.sees('.notice', /commit 4aaaaaa has failed, and stopped there/);
  await me.look('follow-failed');
  await me.press('Deploy again');
  await me.press('Resume', 'dialog');
  await until('the follow tries again', PATIENCE_MS, async () => lab.follow.retries === true);

  const db = declaredVm('db', 256, { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 100 }] } });
  const push = (...more: object[]) => lab.push({ objects: [declaredVm('web', 512), ...more], systems: { n1: 'a' } });
  push(db);
  lab.apply({ type: 'followApprove', name: 'infra', commit: push() });
  lab.run();
  push(db);
  await me.sees('tr', /n2.*behind.*the commit has no configuration for it/);
  await me.sees('table[aria-label="Notes"] tr', /vm db.*volume data starts empty/);
  await me.look('follow-notes');
  await me.press('Approve');
  await me.sees('dialog', /gives vm db an empty volume beside a kept one.*volume data starts empty/);
  t.same(me.errors, []);
});
