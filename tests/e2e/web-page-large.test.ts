/** The web page in Chromium against a double of n3xd: its size, 10,000 VMs, many tabs, and rollouts. */
import { gzipSync } from 'node:zlib';
import { ApiDouble, apiError } from '@n3x/cli/testing/api-double';
import { makeVm } from '@n3x/cli/testing/objects';
import { makeRollout, makeRolloutHost } from '@n3x/cli/testing/rollouts';
import type { VmBrief } from '@n3x/core/api/brief';
import type { Page } from 'playwright-core';
import t from 'tap';
import { answerAsBigCluster, brief, LISTED } from '../web/big-cluster.ts';
import { barriers, launch, PATIENCE_MS, settled, show, visit } from '../web/browser.ts';
import { until } from './until.ts';

t.setTimeout(600_000);
const api = await ApiDouble.start(t);
let listing: (() => Promise<void>) | undefined;
answerAsBigCluster(api, async () => listing?.());
const browser = await launch();
t.teardown(() => browser.close());
const { page, link, errors, ui } = await visit(browser, api.socket);
const holds = (what: string, test: () => boolean) => until(what, PATIENCE_MS, async () => test());
const row = (hasText: string | RegExp, tab = page) => tab.locator('tr', { hasText }).first().waitFor();
const press = (name: string) => page.getByRole('button', { name, exact: true }).last().click();
const tell = (object: VmBrief, index = 101) =>
  api.tell({ type: 'changed', kind: 'vm', name: object.name, index, object });
/** A headless browser shows all its tabs. */
const hide = (tab: Page, hidden: boolean) =>
  tab.evaluate(`Object.defineProperty(document, 'hidden', { value: ${hidden}, configurable: true });
    document.dispatchEvent(new Event('visibilitychange'))`);

await t.test('the first view has less than 60 KB with gzip', async (t) => {
  const loaded = await page.evaluate<string[]>('performance.getEntriesByType("resource").map(({ name }) => name)');
  t.same(
    loaded.filter((url) => !url.startsWith(link.origin)),
    [],
    'nothing comes from elsewhere',
  );
  const files = new Set([
    link.origin,
    `${link.origin}/assets/watch-worker.js`,
    ...loaded.filter((url) => url.includes('/assets/')),
  ]);
  t.ok(files.has(`${link.origin}/assets/main.js`));
  let size = 0;
  for (const url of files) size += gzipSync(await (await fetch(url)).bytes()).length;
  t.ok(size < 60_000, `${size} bytes`);
});

await t.test('10,000 VMs: few are drawn, and all can be reached', async (t) => {
  t.ok((await page.locator('*').count()) < 1500);
  await show(page, '/vms');
  t.equal(await page.getByRole('table').getAttribute('aria-rowcount'), '10001');
  await page.evaluate('document.querySelector(".table").scrollTo(0, 36 * 5000)');
  await row('vm-5000');
  const head = await page.locator('th').first().boundingBox();
  const first = await page.locator('[aria-rowindex="5002"]').boundingBox();
  t.equal(first?.y, (head?.y ?? 0) + (head?.height ?? 0), 'the row is where the scroll bar says');
  await page.evaluate('document.querySelector(".table").scrollTo(0, 1e6)');
  await row('vm-9999');
  t.ok((await page.locator('tr').count()) < 60);
  for (let number = 9000; number < 10_000; number++) tell(brief(number, { phase: 'starting', message: '<b>up</b>' }));
  await row(/starting.*<b>up<\/b>/);
  // Those rows have a second line.
  await page.evaluate('document.querySelector(".table").scrollTo(0, 36 * 9000 + 54 * 500)');
  await row('vm-9500');
  t.equal((await page.locator('[aria-rowindex="9502"]').boundingBox())?.y, first?.y);
  t.match(await page.getByLabel('Running work').textContent(), /starting\s+1,000 VMs/);
  t.equal(api.seen('listVms').length, 1, 'changes need no new list');
});

await t.test('the keyboard filters and selects, and a refusal names its VM', async (t) => {
  api.on('stopVm', ({ params }) => {
    if (params['name'] === 'vm-106') throw apiError('N3X_REFUSED', 'not today');
    return { vm: makeVm(), changed: true, index: 101 };
  });
  await page.keyboard.type('/host=n7\nxjjkx');
  await press('Stop');
  await press('Stop');
  t.match(await page.locator('.toast').textContent(), /Stop 2 VMs: only 1 accepted.*vm-106: not today/);
  t.same(
    api
      .seen('stopVm')
      .map(({ params }) => params['name'])
      .sort(),
    ['vm-106', 'vm-6'],
  );
  await press('Close');
});

await t.test('a warning keeps the focus when an earlier message goes', async (t) => {
  api.on('getVm', () => makeVm({ name: 'vm-106' }));
  await show(page, '/vms/vm-106');
  const closers = page.locator('.toast button');
  for (const count of [0, 1]) {
    await press('Stop');
    await press('Stop');
    await closers.nth(count).waitFor();
  }
  const { width = 1280, height = 720 } = page.viewportSize() ?? {};
  await page.setViewportSize({ width, height: 400 });
  const isAbove = `(() => {
    scrollTo(0, document.documentElement.scrollHeight);
    const end = document.querySelector('main').lastElementChild.getBoundingClientRect().bottom;
    return end <= document.querySelector('.toasts').getBoundingClientRect().top;
  })()`;
  await until('the page has scrolled', PATIENCE_MS, () => page.evaluate<boolean>(isAbove));
  t.pass('the end of the page scrolls above the warnings');
  await page.setViewportSize({ width, height });
  await closers.last().focus();
  await closers.first().dispatchEvent('click');
  await closers.nth(1).waitFor({ state: 'detached' });
  t.equal(await page.locator('.toast button:focus').count(), 1);
  await press('Close');
});

await t.test('a rollout is paused and resumed', async (t) => {
  let rollout = makeRollout([makeRolloutHost({ hostId: 1 })], { state: 'running' });
  const steer = (state: 'paused' | 'running') => () => {
    rollout = { ...rollout, state };
    api.tell({ type: 'changed', kind: 'rollout', name: rollout.name, index: 102, object: rollout });
    return { rollout, changed: true, index: 102 };
  };
  api
    .on('getRollout', () => ({ ...rollout, ...LISTED }))
    .on('pauseRollout', steer('paused'))
    .on('resumeRollout', steer('running'));
  await show(page, `/rollouts/${rollout.name}`);
  t.same(await barriers(page), []);
  for (const name of ['Pause', 'Resume', 'Resume']) await press(name);
  await page.getByRole('button', { name: 'Pause' }).waitFor();
  t.same([api.seen('pauseRollout').length, api.seen('resumeRollout').length], [1, 1]);
});

await t.test('all tabs share one watch, and hidden tabs need none', async (t) => {
  await show(page, '/vms');
  const other = await page.context().newPage();
  await other.goto(`${link.origin}/vms`);
  await settled(other);
  tell(brief(0, { phase: 'failed' }));
  for (const tab of [page, other]) await row(/vm-0.*failed/, tab);
  t.equal(api.watchers, 1);
  await hide(page, true);
  await hide(other, true);
  await holds('the watch ends', () => api.watchers === 0);

  // This change overtakes the answer to the new list, which is older.
  listing = async () => {
    listing = undefined;
    tell(brief(1, { phase: 'stopped' }));
    await row(/vm-1stopped/);
  };
  await hide(page, false);
  await row(/vm-0.*running/);
  t.match(await page.locator('[aria-rowindex="3"]').textContent(), 'stopped');
  await other.close();
});

await t.test('the page says when n3xctl has ended', async (t) => {
  ui.interrupt();
  await page.getByRole('alert').getByText('n3xctl ui does not answer').waitFor();
  t.same(errors, []);
});

await t.test('a read-only page offers no actions', async (t) => {
  api.on('getVm', () => makeVm());
  const reader = await visit(browser, api.socket, { flags: ['--read-only'] });
  await show(reader.page, '/vms/web');
  t.same(await reader.page.locator('main button:not(.choice *)').allInnerTexts(), ['Copy']);
  t.match(await reader.page.locator('main').textContent(), 'Details');
  await reader.close();
});
