/** The double of NixOS does what tests/nixos/switching.json says, and reboots go through its boot loader. */
import { readFileSync } from 'node:fs';
import t, { type Test } from 'tap';
import type { Settings } from '../nixos/settings.ts';
import { Lab } from './lab.ts';
import type { Run } from './run-command.ts';

/** A service that says what happens to it, or the text of another unit. */
type Unit =
  | string
  | { readonly version: number; readonly unit?: string; readonly service?: string; readonly install?: string };
type Units = Readonly<Record<string, Unit>>;

interface Table {
  readonly service: string;
  readonly install: string;
  readonly units: readonly {
    readonly rule: string;
    readonly before: Units;
    readonly after: Units;
    readonly started?: readonly string[];
    readonly stopped?: readonly string[];
    readonly does: readonly string[];
  }[];
  readonly switches: readonly {
    readonly rule: string;
    readonly before?: Settings;
    readonly after: Settings;
    /** Null: any code but 0. */
    readonly exit: number | null;
    readonly first?: string;
    readonly holds?: string;
    readonly says?: readonly string[];
    /** Whether the host runs the new system afterwards. */
    readonly isCurrent: boolean;
  }[];
}

const table = JSON.parse(readFileSync(new URL('../nixos/switching.json', import.meta.url), 'utf8')) as Table;
const BUILD_MS = 600_000;
const SWITCH_MS = 180_000;
const SAID = '/run/said';

const lab = await Lab.start({ hosts: 1, nixos: true });
t.teardown(() => lab.destroy());
const host = lab.host('n1');

function textOf(unit: Unit): string {
  if (typeof unit === 'string') return unit;
  const parts = {
    version: String(unit.version),
    unit: unit.unit,
    service: unit.service,
    install: unit.install ?? table.install,
  };
  return Object.entries(parts).reduce(
    (text, [part, value]) => text.replaceAll(`@${part}@`, value ?? ''),
    table.service,
  );
}

/** All units of one side of the table. */
function side(which: 'before' | 'after'): Settings {
  const units = table.units.flatMap((row) => Object.entries(row[which]).map(([name, unit]) => [name, textOf(unit)]));
  return { units: Object.fromEntries(units), activation: `echo activate >>${SAID}` };
}

const web = (version: number): Settings => ({ units: { 'web.service': textOf({ version, install: '' }) } });
/** All systems of this test by their labels. */
const wanted: Readonly<Record<string, Settings>> = {
  before: side('before'),
  after: side('after'),
  ...Object.fromEntries(
    table.switches.flatMap(({ before, after }, i) => [
      ...(before === undefined ? [] : [[`from-${i}`, before] as const]),
      [`to-${i}`, after] as const,
    ]),
  ),
  second: {},
  web: web(1),
  hanging: { ...web(2), faults: ['hangs-before'] },
  trial: { kernel: '6.18.1' },
  grub: { loader: 'grub' },
};

/** Builds all of them in one go. Gives their store paths by their labels. */
async function build(): Promise<(label: string) => string> {
  const flakes: string[] = [];
  for (const [label, settings] of Object.entries(wanted)) {
    const flake = await lab.configuration(label, { ...settings, label });
    flakes.push(`${flake}#nixosConfigurations.n1.config.system.build.toplevel`);
  }
  const built = await host.must(['nix', 'build', '--no-link', '--json', ...flakes], { timeoutMs: BUILD_MS });
  const paths = (JSON.parse(built) as { readonly outputs: { readonly out: string } }[]).map(
    ({ outputs }) => outputs.out,
  );
  return (label) => paths.find((path) => path.endsWith(`-nixos-system-n1-${label}`)) ?? `no system ${label}`;
}

function switchTo(system: string, action = 'test'): Promise<Run> {
  return host.run([`${system}/bin/switch-to-configuration`, action], { timeoutMs: SWITCH_MS });
}

function running(): Promise<string> {
  return host.must(['readlink', '/run/current-system']).then((path) => path.trim());
}

const plain = await running();
const system = await build();

await t.test('units', async (t) => {
  t.equal((await switchTo(system('before'))).code, 0);
  const byHand = (which: 'started' | 'stopped') => table.units.flatMap((row) => row[which] ?? []);
  await host.must(['systemctl', 'start', ...byHand('started')]);
  await host.must(['systemctl', 'stop', ...byHand('stopped')]);
  await host.must(['rm', SAID]);
  const { code, stderr } = await switchTo(system('after'));
  t.equal(code, 0, stderr);
  const said = (await host.must(['cat', SAID])).trim().split('\n');
  for (const { rule, before: old, after: next, does } of table.units) {
    const names = [...Object.keys(old), ...Object.keys(next)].map((unit) => unit.replace(/[@.].*/, ''));
    t.same(
      said.filter((line) => line === 'activate' || names.includes(line.split(' ')[0] ?? '')),
      does,
      rule,
    );
  }
});

for (const [i, { rule, before, first, exit, isCurrent, says = [], holds }] of table.switches.entries()) {
  await t.test(rule, async (t) => {
    if (before !== undefined) t.equal((await switchTo(system(`from-${i}`))).code, 0);
    if (first !== undefined) await host.must(['sh', '-c', first]);
    const from = await running();
    const to = system(`to-${i}`);
    const { code, stderr } = await switchTo(to);
    if (exit === null) t.not(code, 0, stderr);
    else t.equal(code, exit, stderr);
    for (const part of says) t.match(stderr, part);
    if (holds !== undefined) t.match(await host.run(['sh', '-c', holds]), { code: 0 }, holds);
    t.equal(await running(), isCurrent ? to : from);
  });
}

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
