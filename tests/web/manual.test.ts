/** The manual in Chromium, from `file://` and without a network. `N3X_PICTURES=DIRECTORY` keeps screenshots. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { MANUAL } from '@n3x/serve/built-files';
import t, { type Test } from 'tap';
import { barriers, launch, PATIENCE_MS } from './browser.ts';

const browser = await launch();
t.teardown(() => browser.close());
const urlOf = (file: string) => pathToFileURL(join(MANUAL, file)).href;

async function open(t: Test, file: string, options: Parameters<typeof browser.newContext>[0] = {}) {
  const context = await browser.newContext({ offline: true, viewport: { width: 1400, height: 900 }, ...options });
  t.teardown(() => context.close());
  context.setDefaultTimeout(PATIENCE_MS);
  const page = await context.newPage();
  page.on('pageerror', (error) => t.fail(String(error)));
  page.on('console', (message) => message.type() === 'error' && t.fail(message.text()));
  await page.goto(urlOf(file));
  const search = async (query: string) => {
    await page.getByRole('searchbox').fill(query);
    await page.getByRole('status').getByText(`for “${query}”`).waitFor();
  };
  return { page, search };
}

t.test('the search works with the keyboard, and shows a query only as text', async (t) => {
  const { page, search } = await open(t, 'reference/errors.html');
  await page.keyboard.press('/');
  await page.keyboard.type('restore a VM');
  await page.keyboard.press('Enter');
  await page.waitForURL(/guides\/backups\.html/);
  t.equal(await page.locator('.contents [aria-current=page]').textContent(), 'Backups');
  await search('<img src=x onerror=alert(1)>');
  t.equal(await page.locator('header img').count(), 0);
  await search('N3xHostDown');
  await page.keyboard.press('ArrowDown');
  await page.keyboard.press('Enter');
  await page.waitForURL(urlOf('guides/alerts.html').concat('#n3xhostdown'));
  t.equal(await page.locator(':target').textContent(), 'N3xHostDown');
});

t.test('a chosen theme lasts, and pages can be read without JavaScript', async (t) => {
  const { page } = await open(t, 'index.html');
  const ground = () => page.evaluate('getComputedStyle(document.body).backgroundColor');
  const light = await ground();
  await page.getByRole('button', { name: 'Theme: auto' }).click();
  await page.locator('main').getByRole('link', { name: 'The web UI', exact: true }).click();
  await page.waitForURL(/web-ui\.html/);
  t.not(await ground(), light);
  t.ok(await page.evaluate('document.querySelector("main img").naturalWidth > 0'), 'the picture is there');
  const plain = await open(t, 'reference/errors.html', { javaScriptEnabled: false });
  t.equal(await plain.page.locator('h1').textContent(), 'Errors');
  t.equal(await plain.page.getByRole('searchbox').count(), 0);
});

for (const [name, colorScheme, width] of [
  ['light', 'light', 1400],
  ['dark', 'dark', 1400],
  ['phone', 'light', 360],
] as const) {
  t.test(`no barriers: ${name}`, async (t) => {
    const { page, search } = await open(t, 'index.html', { colorScheme, viewport: { width, height: 800 } });
    const check = async (view: string) => {
      const pictures = process.env['N3X_PICTURES'];
      if (pictures) await page.screenshot({ path: join(pictures, `${name}-${view}.png`) });
      t.same(await barriers(page), [], view);
    };
    await search('snapshot');
    await check('search');
    for (const file of ['from-microvm-nix', 'status']) {
      await page.goto(urlOf(`start/${file}.html`));
      await check(file);
    }
  });
}
