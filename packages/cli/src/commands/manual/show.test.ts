/** `n3xctl manual`, with the built manual and without n3xd. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { scratchDirectory } from '../../testing/api-double.ts';
import { runCli, startCli, until } from '../../testing/run-cli.ts';

const manual = (...words: string[]) => runCli(['manual', ...words]);

t.test('it prints the contents, a page by any of its names, or one section', async (t) => {
  t.match((await manual()).stdout, /^# The n3x manual\n.*## Guides\n.*n3xctl manual docs\/guides\/vms\.md\n/s);
  for (const name of ['backups', 'Backups', 'guides/backups.md', '(docs/guides/backups.md).']) {
    t.equal((await manual(name, '-q')).stdout, 'docs/guides/backups.md\n', name);
  }
  const { stdout } = await manual('docs/guides/alerts.md#n3xhostdown');
  t.same(stdout.match(/^#.*/gm), ['## N3xHostDown']);
  t.ok(existsSync(new URL(/^In a browser: (file:.*)#n3xhostdown$/m.exec(stdout)?.[1] ?? '')));
  t.match(await manual('alerts#gone'), { code: 0, stdout: /^# Alerts/, stderr: /no section "gone"/ });
});

t.test('a path works as messages print it, and in its short forms', async (t) => {
  const wanted = {
    'guides/failures#the-quorum-is-lost': 'docs/guides/failures.md#the-quorum-is-lost',
    '(docs/guides/image-vms.md).': 'docs/guides/image-vms.md',
    'nixos-vms.md': 'docs/guides/nixos-vms.md',
    // A decision has this name too.
    migration: 'docs/guides/migration.md',
  };
  for (const [name, path] of Object.entries(wanted)) {
    t.same(await manual(name, '-q'), { code: 0, stdout: `${path}\n`, stderr: '' }, name);
  }
});

t.test('other words are searched, and each result names a command that works', async (t) => {
  t.match((await manual('restore', 'a', 'VM')).stdout, /^Backups.*\n {2}n3xctl manual docs\/guides\/backups\.md/);
  const { items } = JSON.parse((await manual('--search', 'failover', '-o', 'json')).stdout);
  t.ok(items.length > 1);
  for (const { path } of items) t.same(await manual(path, '-q'), { code: 0, stdout: `${path}\n`, stderr: '' });
});

t.test('a wrong path and an empty result are errors with a way out', async (t) => {
  t.match(await manual('docs/guides/bakups.md'), { code: 3, stderr: /did you mean docs\/guides\/backups.md/ });
  t.match(await manual('../../nothing.md'), { code: 3, stderr: /no page .*"n3xctl manual" lists all pages/ });
  t.match(await manual('qqqqzzzz'), { code: 3, stdout: /^$/, stderr: /nothing about "qqqqzzzz"/ });
});

t.test('on a terminal, a page opens in the browser, unless that fails or is unwanted', async (t) => {
  const browser = join(scratchDirectory(t), 'browser');
  writeFileSync(browser, '#!/bin/sh\necho "$1" >"$0.new" && /bin/mv "$0.new" "$0.url"\n', { mode: 0o755 });
  const run = (BROWSER: string, ...words: string[]) =>
    runCli(['manual', ...words], { env: { BROWSER }, stdoutIsTerminal: true });
  t.match((await run(browser, 'alerts')).stdout, /^Opening file:/);
  await until(() => existsSync(`${browser}.url`));
  t.match(readFileSync(`${browser}.url`, 'utf8'), /^file:.*\/guides\/alerts\.html\n$/);
  t.match((await run(browser, 'alerts', '--no-open')).stdout, /^# Alerts/);
  t.match((await run(browser, 'alerts#n3xhostdown')).stdout, /^## N3xHostDown/);
  const failing = startCli(['manual', 'alerts'], { env: { BROWSER: `${browser}.none` }, stdoutIsTerminal: true });
  await until(() => failing.output().stdout.includes('# Alerts'));
});

t.test('a flag is searched with its dashes', async (t) => {
  const { items } = JSON.parse((await manual('--yes', '-o', 'json')).stdout);
  t.ok(items.length > 0);
  for (const { path } of items) t.match((await manual(path)).stdout, '--yes', path);
});
