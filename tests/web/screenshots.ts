/**
 * Takes pictures of every page at 1280 and 400 pixels, light and dark, and checks each with axe-core. It needs root
 * for a lab of real hosts. Exits with 1 if a page has a barrier or an error.
 */
import { once } from 'node:events';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { Lab } from '../hosts/lab.ts';
import { LAB, stageBadDay } from './bad-day.ts';
import { barriers, launch, settled, show, visit } from './browser.ts';

const USAGE = `usage: node tests/web/screenshots.ts DIRECTORY [PAGE...] [--quick] [--keep | --socket PATH]
  --quick   leave out axe-core
  --keep    leave the cluster running until Ctrl-C
  --socket  use the cluster of a run with --keep`;

const LISTS =
  'vms hosts volumes images backups devices networks events whatif rollouts follows sets locks projects tokens users audit settings'.split(
    ' ',
  );
const PAGES: Readonly<Record<string, string>> = {
  cluster: '/',
  ...Object.fromEntries(LISTS.map((name) => [name, `/${name}`])),
  vm: '/vms/shop.db',
  'vm-hardware': '/vms/shop.db?tab=hardware',
  'vm-snapshots': '/vms/shop.db?tab=snapshots',
  'vm-pending': '/vms/analytics',
  'vm-failed': '/vms/wiki',
  'vm-build-log': '/vms/wiki?tab=logs&log=build',
  'vm-console': '/vms/shop.db?tab=console',
  'vm-placement': '/vms/web-0?tab=placement',
  'vm-builds': '/vms/shop.db?tab=builds',
  'vm-missing': '/vms/wbe',
  host: '/hosts/n2',
  'host-dead': '/hosts/n4',
  'host-doctor': '/hosts/n2?tab=doctor',
  'host-leftovers': '/hosts/n2?tab=leftovers',
  'events-past': '/events?only=problems',
  'whatif-host': '/whatif?host=n2',
  rollout: '/rollouts/winter?log=n3',
};
/** Time in ms for a chart to collect a few measurements, and for a log to arrive. */
const EXPOSURE_MS = 6000;

async function photograph(socket: string, directory: string, names: readonly string[]): Promise<void> {
  const browser = await launch();
  try {
    const { page, errors } = await visit(browser, socket);
    const problems: string[] = [];
    for (const name of names) {
      await show(page, PAGES[name] ?? '/');
      if (name === 'events-past') await page.getByRole('slider').fill('8');
      if (await page.locator('.usage, .screen').count()) await page.waitForTimeout(EXPOSURE_MS);
      for (const width of [1280, 400]) {
        await page.setViewportSize({ width, height: 800 });
        // The strip stays at the bottom of the window, so the window must be as high as the page.
        await page.setViewportSize({
          width,
          height: Math.min(1600, await page.evaluate<number>('document.body.scrollHeight')),
        });
        for (const colorScheme of ['light', 'dark'] as const) {
          await page.emulateMedia({ colorScheme });
          await settled(page);
          const file = `${name}-${width}-${colorScheme}.png`;
          await page.screenshot({ path: join(directory, file), caret: 'initial' });
          if (values.quick) continue;
          problems.push(...(await barriers(page)).map((barrier) => `${file}: ${barrier}`));
        }
      }
      console.log(name);
    }
    problems.push(...errors);
    console.log([...problems, `${4 * names.length} pictures, ${problems.length} problems`].join('\n'));
    if (problems.length > 0) process.exitCode = 1;
  } finally {
    await browser.close();
  }
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { quick: { type: 'boolean' }, keep: { type: 'boolean' }, socket: { type: 'string' } },
});
const [directory, ...chosen] = positionals;
const names = chosen.length > 0 ? chosen : Object.keys(PAGES);
if (directory === undefined || chosen.some((name) => !(name in PAGES))) {
  console.error(`${USAGE}\npages: ${Object.keys(PAGES).join(' ')}`);
  process.exitCode = 2;
} else if (values.socket !== undefined) await photograph(values.socket, directory, names);
else {
  const lab = await Lab.start({ ...LAB, say: console.log });
  try {
    const socket = await stageBadDay(lab);
    console.log(`the cluster answers at --socket ${socket}`);
    await photograph(socket, directory, names);
  } catch (error) {
    console.error(error);
    process.exitCode = 1;
  }
  if (values.keep) await once(process, 'SIGINT');
  await lab.destroy();
}
