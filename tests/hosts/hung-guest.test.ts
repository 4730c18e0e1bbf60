/** Crashes, resets and forced stops in microvm.nix's units. */
import t from 'tap';
import { tryHungGuest } from '../e2e/hung-guest.ts';
import { Lab } from './lab.ts';
import { STATE_DIRECTORY } from './microvm-units.ts';

const lab = await Lab.start({ hosts: 1 });
t.teardown(() => lab.destroy());
await lab.form();
const sh = (...words: string[]) => lab.host('n1').must(['sh', '-ec', ...words], { timeoutMs: 200_000 });

await t.test('a guest that hangs', (t) =>
  tryHungGuest(t, {
    stateDirectory: STATE_DIRECTORY,
    module: '/srv/hung.nix',
    ctl: (line) => sh(`n3xctl --timeout 3m ${line}`),
    write: (path, text) => sh('printf %s "$1" | dd of="$0" status=none', path, text),
    log: () => sh('journalctl -u n3xd -o cat'),
  }),
);
