/** Headless Chromium, and a real `n3xctl ui` for it. */
import { existsSync, readFileSync } from 'node:fs';
import { delimiter, resolve } from 'node:path';
import { type Browser, chromium, type Page } from 'playwright-core';
import { Session } from '../e2e/session.ts';

const N3XCTL = resolve(import.meta.dirname, '../../packages/cli/bin/n3xctl.mjs');
const AXE = readFileSync(new URL(import.meta.resolve('axe-core/axe.min.js')), 'utf8');
/** Longest wait for a condition on a busy machine, in ms. */
export const PATIENCE_MS = 90_000;

/** The Chromium that `N3X_CHROMIUM` names, or the one on `PATH`. */
export function findChromium(): string {
  const { N3X_CHROMIUM: named, PATH = '' } = process.env;
  const names = named ? [named] : ['chromium-headless-shell', 'chromium'];
  const path = names.flatMap((name) => PATH.split(delimiter).map((folder) => resolve(folder, name))).find(existsSync);
  if (path === undefined) throw new Error(`cannot find ${names.join(' or ')}: install it, or set N3X_CHROMIUM`);
  return path;
}

/** Starts Chromium, or a program that becomes it. */
export function launch(executablePath = findChromium()): Promise<Browser> {
  return chromium.launch({ executablePath, args: ['--disable-gpu', '--disable-quic'] });
}

/** A tab that has opened the link of its own `n3xctl ui`. */
export interface Visit {
  readonly page: Page;
  readonly ui: Session;
  readonly link: URL;
  /** Uncaught errors, and violations of the content security policy. */
  readonly errors: readonly string[];
  close(): Promise<void>;
}

/** Runs `n3xctl ui` against a socket, and opens its link in a new profile. A `key` limits the user. */
export async function visit(
  browser: Browser,
  socket: string,
  { key = '', flags = [], verb = ['ui'] }: { key?: string; flags?: string[]; verb?: string[] } = {},
): Promise<Visit> {
  const ui = new Session('env', [
    `N3X_TOKEN=${key}`,
    process.execPath,
    N3XCTL,
    '--socket',
    socket,
    ...verb,
    '--no-open',
    ...flags,
  ]);
  browser.once('disconnected', () => ui.kill());
  const context = await browser.newContext({ viewport: { width: 1280, height: 800 }, reducedMotion: 'reduce' });
  context.setDefaultTimeout(PATIENCE_MS);
  const errors: string[] = [];
  context.on('weberror', (error) => errors.push(String(error.error().stack)));
  context.on('console', (message) => message.text().includes('Content Security') && errors.push(message.text()));
  const page = await context.newPage();
  await ui.prints(/#code=\S+\n/, PATIENCE_MS);
  const link = new URL(ui.printed.trim());
  await page.goto(link.href);
  await settled(page);
  const close = async () => {
    await context.close();
    ui.kill();
    await ui.ended();
  };
  return { page, ui, link, errors, close };
}

/** Waits until the page has loaded all its parts. */
export async function settled(page: Page): Promise<void> {
  await page.locator('main:has(h1):not(:has([aria-busy=true]))').waitFor();
}

/** Goes to an address as the back button does, without loading the page again. */
export async function show(page: Page, path: string): Promise<void> {
  await page.evaluate(`history.pushState(null, '', ${JSON.stringify(path)}); dispatchEvent(new Event('popstate'))`);
  await settled(page);
}

/** What axe-core finds, and whether the page is wider than its window. */
export async function barriers(page: Page): Promise<string[]> {
  if (await page.evaluate('typeof axe === "undefined"')) await page.evaluate(AXE);
  return page.evaluate(`axe.run({ resultTypes: ['violations'], preload: false }).then(({ violations }) => [
    ...violations.map(({ id, nodes }) => id + ': ' + nodes[0].html + ' ' + nodes[0].failureSummary),
    ...(document.documentElement.scrollWidth > innerWidth ? ['the page scrolls sideways'] : []),
  ])`);
}
