import { readFile } from 'node:fs/promises';
import { OWN_FLAKE_MODULE } from '@n3x/core/guest/switch-module';
import t from 'tap';
import { readLog } from './guest-side.ts';

t.test("a guest's log gives the phase of its switch, and only whole lines count", async (t) => {
  const ended = 'armed\nold a.service\nnew b.service\nended\n';
  const texts = [
    '',
    'armed\n',
    ended.slice(0, -1),
    ended,
    `${ended}kept\n`,
    `${ended}reverted\n`,
    'refused no\narmed\n',
  ];
  t.same(
    texts.map((text) => readLog(text).phase),
    ['interrupted', 'activating', 'activating', 'trial', 'kept', 'reverted', 'refused'],
  );
  t.same(readLog(ended).units, { failed: ['b.service', 'a.service'], failedBefore: ['a.service'] });
});

t.test('its texts and lists are cut and cleaned, and many old failures hide no new one', async (t) => {
  const old = Array.from({ length: 500 }, (_, at) => `u${at}.service`).join(' ');
  const { units, problem } = readLog(`old ${old}\nnew \u001b[2J z.service\nproblem \u001b${'x'.repeat(9999)}\nended\n`);
  t.same([units?.failed.length, units?.failed[0], units?.failedBefore.length], [32, 'z.service', 32]);
  t.equal(problem, 'x'.repeat(255));
});

t.test('the module for flakes is the one of generated guests', async (t) => {
  t.equal(await readFile(new URL('../../../../../../nix/guest-switch.nix', import.meta.url), 'utf8'), OWN_FLAKE_MODULE);
});
