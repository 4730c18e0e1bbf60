/** What the double of NixOS does beyond the table that `checks/switching.test.ts` runs: locks, interruptions and boot loaders. */
import t, { type Test } from 'tap';
import type { Settings } from '../nixos/settings.ts';
import { textOf } from '../nixos/switching.ts';
import { Lab } from './lab.ts';
import type { Run } from './run-command.ts';

const SWITCH_MS = 180_000;

const lab = await Lab.start({ hosts: 1, nixos: true });
t.teardown(() => lab.destroy());
const host = lab.host('n1');

const web = (version: number): Settings => ({ units: { 'web.service': textOf({ version, install: '' }) } });
/** All systems of this test by their labels. */
const wanted: Readonly<Record<string, Settings>> = {
  second: {},
  web: web(1),
  hanging: { ...web(2), faults: ['hangs-before'] },
  trial: { kernel: '6.18.1' },
  grub: { loader: 'grub' },
};

function switchTo(system: string, action = 'test'): Promise<Run> {
  return host.run([`${system}/bin/switch-to-configuration`, action], { timeoutMs: SWITCH_MS });
}

function running(): Promise<string> {
  return host.must(['readlink', '/run/current-system']).then((path) => path.trim());
}

const plain = await running();
const built = await lab.systems('n1', wanted);
const system = (label: string) => built[label] ?? `no system ${label}`;

await t.test('a switch during another one is refused and changes nothing', async (t) => {
  await host.must([
    'systemd-run',
    '--quiet',
    '--unit=first',
    'flock',
    '/run/nixos/switch-to-configuration.lock',
    'sleep',
    '600',
  ]);
  await host.must([
    'sh',
    '-c',
    'until lslocks --noheadings --output PATH,COMMAND | grep -q switch-to; do sleep 0.1; done',
  ]);
  const before = await running();
  t.equal((await switchTo(system('second'))).code, 11);
  t.equal(await running(), before);
  await host.must(['systemctl', 'stop', 'first']);
});

await t.test('what an interrupted switch has stopped is started by the next one', async (t) => {
  const before = system('web');
  t.equal((await switchTo(before)).code, 0);
  await host.must(['systemctl', 'start', 'web']);
  const switcher = `${system('hanging')}/bin/switch-to-configuration`;
  await host.must(['systemd-run', '--quiet', '--unit=interrupted', switcher, 'test']);
  await host.must(['sh', '-c', 'while systemctl --quiet is-active web; do sleep 0.1; done']);
  await host.must(['systemctl', 'stop', 'interrupted']);
  t.equal(await running(), before);
  t.equal((await switchTo(before)).code, 0);
  t.equal((await host.unit('web', ['ActiveState']))['ActiveState'], 'active');
});

/** Boots `trial` once and loses the power then. */
async function tryOnce(t: Test, byDefault: string): Promise<void> {
  await host.reboot();
  t.equal((await host.must(['readlink', '/run/booted-system'])).trim(), system('trial'));
  await host.crash();
  await host.boot();
  t.equal((await host.must(['readlink', '/run/booted-system'])).trim(), byDefault);
}

await t.test('systemd-boot takes the entry that was asked for once, and then the default', async (t) => {
  await host.must(['mkdir', '-p', '/nix/var/nix/profiles/system-profiles']);
  await host.must(['nix-env', '-p', '/nix/var/nix/profiles/system-profiles/trial', '--set', system('trial')]);
  t.equal((await switchTo(plain, 'boot')).code, 0);
  const entries = JSON.parse(await host.must(['bootctl', 'list', '--json=short'])) as {
    id: string;
    options: string;
    isDefault: boolean;
  }[];
  const entry = entries.find(({ options }) => options.includes(`init=${system('trial')}/init`));
  t.equal(entry?.isDefault, false);
  await host.must(['bootctl', 'set-oneshot', entry?.id ?? '']);
  await tryOnce(t, plain);
});

await t.test('GRUB does the same', async (t) => {
  await host.must(['nix-env', '-p', '/nix/var/nix/profiles/system', '--set', system('grub')]);
  t.equal((await switchTo(system('grub'), 'boot')).code, 0);
  const menu = await host.must(['cat', '/boot/grub/grub.cfg']);
  const [, profile, entry] = /submenu "([^"]*'trial')" \{\nmenuentry "([^"]*)"/.exec(menu) ?? [];
  await host.must(['grub-reboot', `${profile}>${entry}`]);
  t.match(await host.must(['grub-editenv', '/boot/grub/grubenv', 'list']), `next_entry=${profile}>${entry}`);
  await tryOnce(t, system('grub'));
});
