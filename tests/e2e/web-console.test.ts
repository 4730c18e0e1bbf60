/** A console sends only what its user types: Chromium, n3xctl, a real daemon, and a guest with UEFI and a shell. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { launch, PATIENCE_MS, show, visit } from '../web/browser.ts';
import { Cluster, until } from './cluster.ts';
import { tinyImage } from './tiny-image.ts';

const ROUNDS = 10;
const BOOT_MS = 300_000;
const timeout = 3_600_000;
/** The shell asks for the cursor at each prompt. */
const QUERY = '\x1b[6n';

t.setTimeout(timeout);
const browser = await launch();
t.teardown(() => browser.close());
const cluster = await Cluster.formed(1, 'linux');
t.teardown(() => cluster.destroy());
const n1 = cluster.host(0);
const ctl = (line: string) => n1.json(`${line} --timeout ${BOOT_MS}ms`.split(' '), { timeoutMs: BOOT_MS });
const log = () => readFile(join(n1.stateDirectory, 'web/console.log'), 'latin1').catch(() => '');
const atPrompt = () => until('the shell asks for the cursor', BOOT_MS, async () => (await log()).includes(QUERY));

await t.test('a UEFI guest boots after each restart and restore with its console open', { timeout }, async (t) => {
  const { disk } = await tinyImage(cluster.directory);
  await ctl(`vm create web --image ${disk} --disk 256M --memory 256M --no-ssh --ready console:n3x-guest-ready --wait`);
  await atPrompt();
  await ctl('snapshot create web first --no-quiesce');

  const terminal = n1.session(['vm', 'console', 'web']);
  t.teardown(() => terminal.kill());
  const { page, errors, close } = await visit(browser, n1.socket);
  t.teardown(close);
  let sent = '';
  page.on('websocket', (socket) =>
    socket.on('framesent', ({ payload }) => {
      sent += String(payload);
    }),
  );
  await show(page, '/vms/web?tab=console');
  await page.getByText('n3x-guest-ready').first().waitFor();
  await terminal.prints(/n3x-guest-ready/, PATIENCE_MS);

  const boots = () => terminal.printed.split('n3x-guest-ready').length - 1;
  const bootsAfter = async (line: string) => {
    const before = boots();
    await ctl(line);
    await until(`the guest boots after ${line}`, BOOT_MS, async () => boots() > before);
    await atPrompt();
  };
  for (let round = 0; round < ROUNDS; round++) {
    await bootsAfter('vm restart web');
    await bootsAfter('snapshot restore web first');
  }
  t.equal(boots(), 1 + 2 * ROUNDS);
  t.equal(sent, '', 'the page has typed nothing');
  t.notOk(terminal.printed.includes(QUERY), "n3xctl's terminal gets nothing that it would answer");

  await ctl('vm stop web --wait');
  // Escape opens the firmware's menu.
  terminal.types('\x1b\x1b\x1b');
  await page.keyboard.press('Escape');
  await bootsAfter('vm start web');
  t.equal(sent, '\x1b');
  await page.keyboard.type('\necho typed-$((6*7))\n');
  await page.getByText('typed-42').first().waitFor();

  const command = (await page.getByText(/^stty rows \d+ cols \d+$/).textContent()) ?? '';
  const [, , rows, , columns] = command.split(' ');
  await page.keyboard.type(`${command}; echo size $(stty size)\n`);
  await page.getByText(`size ${rows} ${columns}`).first().waitFor();
  // As programs do that draw on the whole screen, this moves down with a bare LF.
  await page.keyboard.type("clear; stty -onlcr; printf 'left\\nright%s\\r\\n' 42; stty onlcr\n");
  const moved = page.getByText(/^\s*right42/).first();
  t.match(await moved.textContent(), /^\s{4}right42/, 'the cursor keeps its column');
  t.same(errors, []);
});
