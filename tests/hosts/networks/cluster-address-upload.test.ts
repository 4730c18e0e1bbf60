/** Chromium uploads images to the cluster's virtual IP, while that moves from host to host. */
import { createHash, randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ImageView } from '@n3x/core/api/image-routes';
import t from 'tap';
import { until } from '../../e2e/until.ts';
import { findChromium, launch, PATIENCE_MS, show } from '../../web/browser.ts';
import type { Host } from '../host.ts';
import { Lab } from '../lab.ts';

const ADDRESS = '10.77.0.200';
const FILE = randomBytes(16 * 1_048_576);
const SHA256 = createHash('sha256').update(FILE).digest('hex');
/** Makes the page's disk slow: it reads 8 pieces of the file, and the rest after `readOn()`. */
const SLOW_FILE = `{
  const read = (window.realRead ??= Blob.prototype.arrayBuffer);
  const rest = new Promise((resolve) => (window.readOn = resolve));
  let pieces = 0;
  Blob.prototype.arrayBuffer = async function () {
    if (++pieces > 8) await rest;
    return read.call(this);
  };
}`;

t.setTimeout(600_000);
const lab = await Lab.start({ configuration: 'api.listen = ["0.0.0.0:7443"]' });
t.teardown(() => lab.destroy());
await lab.form();
const file = join(lab.place.directory, 'disk.raw');
await writeFile(file, FILE);

// Only the lab's network has the address.
const inLab = join(lab.place.directory, 'chromium');
await writeFile(inLab, `#!/bin/sh\nexec ${lab.enter().join(' ')} '${findChromium()}' --no-proxy-server "$@"\n`, {
  mode: 0o755,
});
const browser = await launch(inLab);
t.teardown(() => browser.close());
const page = await browser.newPage({ ignoreHTTPSErrors: true });
page.setDefaultTimeout(PATIENCE_MS);
const dialog = page.locator('dialog');

async function has(host: Host): Promise<boolean> {
  return (await host.isOn()) && (await host.must(['ip', '-brief', 'address'])).includes(`${ADDRESS}/32`);
}

function holder(): Promise<Host> {
  return until('a host has the address', PATIENCE_MS, async () => {
    for (const host of lab.hosts) if (await has(host)) return host;
    return false;
  });
}

/** Fills in the form, without sending it. */
async function prepare(name: string): Promise<void> {
  await show(page, '/images');
  await page.getByRole('button', { name: 'Add image', exact: true }).first().click();
  await dialog.getByLabel('File', { exact: true }).setInputFiles(file);
  await dialog.getByLabel('Name', { exact: true }).fill(name);
  await dialog.getByLabel('SHA-256', { exact: true }).fill(SHA256);
  await dialog.locator('[role=status][aria-busy=false]').waitFor();
}

/** Sends the form, and waits until a host has the first part of the file. */
async function begin(name: string): Promise<void> {
  await page.evaluate(SLOW_FILE);
  await dialog.locator('[type=submit]').click();
  await until(`the upload of ${name} runs`, PATIENCE_MS, async () => {
    const image = await (await holder()).ask<ImageView>(`/v1/images/${name}`);
    return image.hosts[0]?.progress?.step === 'uploading';
  });
}

/** Lets the page read the rest of the file. Returns the failure that the form shows, or an empty text. */
async function finish(): Promise<string> {
  await page.evaluate('readOn()');
  await page.locator('body:not(:has(dialog)), dialog [role=alert]').waitFor();
  return (await dialog.getByRole('alert').allTextContents()).join();
}

async function stateOf(name: string): Promise<string> {
  return (await (await holder()).ask<ImageView>(`/v1/images/${name}`)).state;
}

await lab.host('n1').must(['n3xctl', 'cluster', 'set', `address=${ADDRESS}`]);
const words = `user link ann --role admin --url https://${ADDRESS}:7443`.split(' ');
const link = await (await holder()).must(['n3xctl', ...words]);
await page.goto(link.trim());
await page.getByRole('button', { name: 'Log in', exact: true }).click();
await page.locator('.menu').waitFor();

await t.test('an upload right after a failover outlasts the return of the old leader', async (t) => {
  const old = await holder();
  await prepare('early');
  await old.crash();
  const next = await holder();
  await begin('early');
  await old.boot();
  await old.answers();
  await until('the old leader is back', PATIENCE_MS, async () => {
    const { items } = await next.ask<{ items: { reachable: boolean }[] }>('/v1/hosts');
    return items.every(({ reachable }) => reachable);
  });
  t.equal(await finish(), '');
  t.equal(await stateOf('early'), 'ready');
});

await t.test('an upload outlasts a late renewal of the address', async (t) => {
  await prepare('lapsed');
  await begin('lapsed');
  await (await holder()).must(['ip', 'address', 'delete', `${ADDRESS}/32`, 'dev', 'host0']);
  t.equal(await finish(), '');
  t.equal(await stateOf('lapsed'), 'ready');
});

await t.test('an upload ends with the leader, and the same form repeats it', async (t) => {
  await prepare('again');
  await begin('again');
  await (await holder()).crash();
  const failure = await finish();
  t.comment(failure);
  t.match(failure, /the upload broke off|lost during the upload/);
  await begin('again');
  t.equal(await finish(), '');
  t.equal(await stateOf('again'), 'ready');
});
