/** Somebody who uses the forms of the page. `N3X_PICTURES` names a directory for pictures of what they see. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { runCli } from '@n3x/cli/testing/run-cli';
import type { Browser, Locator } from 'playwright-core';
import type { Test } from 'tap';
import { barriers, settled, visit } from './browser.ts';
import { record } from './recorder.ts';

const TABS_MAX = 120;
/** A public key. n3xctl finds it in its home, and the page does not. */
export const SSH_KEY = `ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI${'A'.repeat(43)}`;

/** The arguments that a shell gives to n3xctl for a line. */
function argumentsOf(line: string): string[] {
  return execFileSync('sh', ['-c', `n3xctl() { printf '%s\\0' "$@"; }; ${line}`], { encoding: 'utf8' })
    .split('\0')
    .slice(0, -1);
}

/** Opens the page for the n3xd at `socket`. `directory` has the person's files. */
export async function person(
  t: Test,
  browser: Browser,
  socket: string,
  directory: string,
  { width = 1280, keyboard = false, key = '' } = {},
) {
  const ofPage = await record(join(directory, 'page.sock'), socket, false);
  t.teardown(ofPage.close);
  const ofTerminal = await record(join(directory, 'terminal.sock'), socket, true);
  t.teardown(ofTerminal.close);
  mkdirSync(join(directory, '.ssh'), { recursive: true });
  writeFileSync(join(directory, '.ssh/id_ed25519.pub'), SSH_KEY);
  const { page, errors, close } = await visit(browser, ofPage.socket, { key });
  const photograph = async (name: string) => {
    const { N3X_PICTURES: pictures } = process.env;
    if (pictures)
      await page.screenshot({ path: join(pictures, `${name}-${page.viewportSize()?.width}.png`), caret: 'initial' });
  };
  t.teardown(() => photograph(`end-${t.name.replaceAll(/\W+/g, '-')}`).finally(close));
  await page.setViewportSize({ width, height: 800 });
  await page.emulateMedia({ colorScheme: keyboard ? 'dark' : 'light' });
  const dialog = page.locator('dialog');
  const field = (label: string) => dialog.getByLabel(label, { exact: true });

  const reach = async (element: Locator) => {
    await using handle = await element.elementHandle();
    for (let tabs = 0; tabs < TABS_MAX; tabs++) {
      const place = await handle?.evaluate((node) => node.ownerDocument.activeElement?.compareDocumentPosition(node));
      if (place === 0) return;
      // The bit 2 says that it comes earlier.
      await page.keyboard.press((place ?? 0) & 2 ? 'Shift+Tab' : 'Tab');
    }
    throw new Error(`Tab does not lead to ${element}`);
  };
  const use = (element: Locator, by = 'Enter') =>
    keyboard ? reach(element).then(() => page.keyboard.press(by)) : element.click();
  const press = async (name: string, within = 'main') => {
    const named = (includeHidden: boolean) =>
      page.locator(within).getByRole('button', { name, exact: true, includeHidden });
    const folded = named(true).and(page.locator('.bar .rare > :not(:visible)'));
    await named(false).or(folded).first().waitFor({ state: 'attached' });
    // On a phone, the rare buttons of a VM wait behind More.
    if ((await named(false).count()) === 0) await use(page.locator('.bar .unfold'));
    await use(named(false).first());
  };
  const sees = (selector: string, hasText: string | RegExp) => page.locator(selector, { hasText }).first().waitFor();
  const look = async (name: string) => {
    await settled(page);
    await photograph(name);
    t.same(await barriers(page), [], `${name} has no barrier`);
  };
  const dryRun = async () => (await dialog.locator('[role=status][aria-busy=false]').textContent()) ?? '';
  const question = 'dialog[aria-label="Accept these consequences?"]';
  /** Presses the button of the form, and accepts `harm` if there is one. Returns the failure, or an empty text. */
  const attempt = async (harm?: RegExp) => {
    await use(dialog.locator('[type=submit]'));
    if (harm !== undefined) await sees(question, harm).then(() => press('Accept', question));
    await page.locator('body:not(:has(dialog)), dialog [role=alert]').waitFor();
    return (await dialog.getByRole('alert').allTextContents()).join();
  };
  return {
    page,
    errors,
    press,
    sees,
    look,
    dryRun,
    attempt,
    /** Presses the button of the form, and answers the question for consent that follows. */
    async answer(harm: RegExp, button: 'Accept' | 'Go back') {
      await use(dialog.locator('[type=submit]'));
      await sees(question, harm);
      await look('consent');
      await press(button, question);
      await page.locator('body:not(:has(dialog)), dialog [role=alert]').waitFor();
      while (await page.locator('.toast:has(.warn)').count()) await press('Close', '.toast:has(.warn)');
    },
    follow: (name: string, within = '.menu') => use(page.locator(within).getByRole('link', { name }).first()),
    unfold: (name: string) => use(dialog.locator('summary', { hasText: name })),
    tick: (label: string) => use(field(label), 'Space'),
    async fill(texts: Readonly<Record<string, string>>) {
      for (const [label, text] of Object.entries(texts)) {
        if (keyboard) await use(field(label), 'Control+a').then(() => page.keyboard.type(text));
        else await field(label).fill(text);
      }
    },
    async choose(label: string, option: string) {
      if (keyboard) await reach(field(label)).then(() => page.keyboard.type(option.slice(0, 4)));
      else await field(label).selectOption({ label: option });
    },
    async pick(file: string) {
      const [chooser] = await Promise.all([page.waitForEvent('filechooser'), use(field('File'), 'Space')]);
      await chooser.setFiles(join(directory, file));
    },
    /** Sends the form. Checks its dry run, and that its commands send the same requests. They read `input`. */
    async submit(name: string, foreseen: RegExp, input = '', harm?: RegExp) {
      t.match(await dryRun(), foreseen, `the dry run of ${name}`);
      await look(name);
      const lines = await dialog.locator('.command code').allTextContents();
      for (const { changes } of [ofPage, ofTerminal]) changes.length = 0;
      const env = { HOME: directory, N3X_SOCKET: ofTerminal.socket, N3X_TOKEN: key };
      for (const line of lines) {
        const { stderr } = await runCli(argumentsOf(line), {
          env,
          cwd: directory,
          stdin: new PassThrough().end(input),
        });
        t.match(stderr, 'recorded', line);
      }
      const failure = await attempt(harm);
      if (failure !== '') throw new Error(`${name}: ${failure}`);
      t.strictSame(ofPage.changes, ofTerminal.changes, 'the page has sent what its commands send');
      const warnings = await page.locator('.toast .warn > div').allTextContents();
      while (await page.locator('.toast:has(.warn)').count()) await press('Close', '.toast:has(.warn)');
      return { lines, warnings, sent: JSON.stringify(ofPage.changes) };
    },
  };
}
