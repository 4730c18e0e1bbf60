import { appendFile, mkdir, readlink, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { RolloutSpec } from '@n3x/core/model/rollout/rollout';
import t, { type Test } from 'tap';
import { exec } from '../../base/exec.ts';
import { exists, readIfThere } from '../../base/files.ts';
import { recordDirectory } from './record.ts';
import { TestNixos } from './test-nixos.ts';

const SPEC: RolloutSpec = {
  action: 'switch',
  canary: 0,
  maxUnavailable: 1,
  soakSeconds: 0,
  timeoutSeconds: 60,
  checks: [],
  drainSeconds: 0,
  offline: 'skip',
};
const OK = { ok: true };
// Most of their time is waiting.
t.jobs = 4;

/** Takes a host to its new system, until that can be kept. */
async function tryNew(t: Test, host: TestNixos): Promise<void> {
  const change = host.change();
  for (const type of ['arm', 'activate', 'check'] as const) {
    t.same(await host.perform({ type, change }), OK, type);
  }
}

t.test('a host builds a system, tries it, and keeps it', { buffered: true }, async (t) => {
  await using host = await TestNixos.create();
  t.match(host.system, { running: host.path('old'), next: host.path('old') });
  const spec = { ...SPEC, flake: host.flake('new') };
  t.same(await host.perform({ type: 'build', name: 'r1', createdIndex: 5, spec }), OK);
  const built = {
    createdIndex: 5,
    from: host.path('old'),
    to: host.path('new'),
    way: 'live',
    message: 'only files differ, no packages',
  };
  t.same(host.system?.built, built);

  await tryNew(t, host);
  t.match(host.system, {
    running: host.path('new'),
    next: host.path('old'),
    change: { token: 7, decision: 'open', armed: true, activated: OK, checked: OK, isOver: false },
  });
  t.same(await host.perform({ type: 'keep', token: 7 }), OK);
  t.same(await host.perform({ type: 'back', token: 7, reason: 'too late' }), OK, 'the first decision counts');
  t.same(await host.perform({ type: 'commit', token: 7 }), OK);
  t.match(host.system, {
    running: host.path('new'),
    next: host.path('new'),
    change: { decision: 'keep', armed: false, isOver: true, message: '' },
  });
  t.same(await host.calls(), ['test new', 'set system new', 'boot new']);
  t.same(await host.perform({ type: 'forget', token: 7 }), OK);
  t.equal(host.system?.change, undefined);
  t.notOk(await exists(join(host.places.gcroots, 'n3x-rollout')));
  const wayBack = join(host.places.gcroots, 'n3x-way-back');
  t.same([await readlink(wayBack), host.system?.hasWayBack], [host.path('old'), true]);
  t.same(await host.perform({ type: 'release' }), OK);
  t.same([await exists(wayBack), host.system?.hasWayBack], [false, undefined]);
});

t.test('a switch by hand is noticed', { buffered: true }, async (t) => {
  await using host = await TestNixos.create();
  for (const link of [join(host.places.profiles, 'system'), host.places.current])
    await exec(['ln', '-sfT', host.path('new'), link], { timeoutMs: 60_000 });
  while (host.system?.running !== host.path('new')) await sleep(50);
  t.equal(host.system.next, host.path('new'));
});

t.test('a host finds the revision that a flake has now', { buffered: true }, async (t) => {
  await using host = await TestNixos.create();
  const lock = (flake: string, createdIndex: number): Promise<unknown> =>
    host.perform({ type: 'lock', createdIndex, flake });
  t.same(await lock('github:me/infra', 5), OK);
  t.same(host.system?.locked, { createdIndex: 5, flake: `github:me/infra/${'1'.padStart(40, '0')}` });
  t.match(await lock('github:me/missing', 6), { ok: false, message: /^cannot fetch github:me\/missing/ });
  t.match(host.system, { locked: { createdIndex: 5 } });
});

t.test('without a decision in time, the guard takes the host back alone', { buffered: true }, async (t) => {
  await using host = await TestNixos.create();
  const change = host.change('new', { checks: [{ type: 'unit', unit: 'web.service' }] });
  t.same(await host.perform({ type: 'arm', change }), OK);
  t.same(await host.perform({ type: 'activate', change }), OK);
  const checked = host.perform({ type: 'check', change });
  const record = recordDirectory(host.places);
  while (!(await readIfThere(join(record, 'reason')))?.includes('web.service')) await sleep(50);
  // A new guard, whose deadline has passed.
  const expire = 'systemctl stop n3x-rollout-guard.service; until /bin/sh change.sh arm 0; do sleep 0.1; done';
  await exec(['/bin/sh', '-c', expire], { cwd: record, env: { PATH: host.places.path }, timeoutMs: 60_000 });
  t.same(await checked, OK, 'it ends with the decision');
  t.same(await host.perform({ type: 'keep', token: 7 }), OK);
  t.same(await host.perform({ type: 'back', token: 7, reason: 'late' }), OK);
  t.match(host.system, {
    running: host.path('old'),
    change: { decision: 'back', isOver: true, message: 'the checks did not pass in time: web.service is inactive' },
  });
  t.notOk(host.system?.change?.checked);
  t.same(await host.calls(), ['test new', 'test old']);
});

t.test('an activation that hangs is ended', { buffered: true }, async (t) => {
  await using host = await TestNixos.create();
  await host.misbehave('new', 'echo inactive >"$D/states/sshd.service"; sleep 1000');
  await host.misbehave('old', 'echo "from $(basename "$(readlink "$D/current")")" >>"$D/calls"');
  const change = host.change();
  t.same(await host.perform({ type: 'arm', change }), OK);
  const activation = host.perform({ type: 'activate', change });
  while ((await host.calls()).length === 0) await new Promise((resolve) => setTimeout(resolve, 20));
  t.same(await host.perform({ type: 'back', token: 7, reason: 'aborted' }), OK);
  t.same(await activation, OK);
  t.match(host.system, { running: host.path('old'), change: { isOver: true, message: 'aborted' } });
  t.equal(await host.read('states/sshd.service'), 'active\n', 'units that it had stopped run again');
  t.same(await host.calls(), ['test new', 'test old', 'from new'], 'NixOS puts back all of /etc');
});

t.test('the way back goes on until the previous system was really activated', { buffered: true }, async (t) => {
  await using host = await TestNixos.create();
  await host.misbehave('new', 'sleep 1000');
  // Somebody else holds the lock at first.
  await host.misbehave('old', '[ -e "$D/tried" ] || { touch "$D/tried"; exit 11; }');
  const change = host.change();
  t.same(await host.perform({ type: 'arm', change }), OK);
  void host.perform({ type: 'activate', change });
  while ((await host.calls()).length === 0) await new Promise((resolve) => setTimeout(resolve, 20));
  t.same(await host.perform({ type: 'back', token: 7, reason: 'aborted' }), OK);
  t.same(await host.calls(), ['test new', 'test old', 'test old']);
  t.match(host.system, { running: host.path('old'), change: { isOver: true, message: 'aborted' } });
});

t.test('only services that keep failing count as failed', { buffered: true }, async (t) => {
  await using host = await TestNixos.create();
  await host.misbehave(
    'new',
    'echo "restarting 0" >"$D/states/poll.service"; echo "restarting 1" >"$D/states/web.service"; code=4',
  );
  const change = host.change();
  t.same(await host.perform({ type: 'arm', change }), OK);
  t.same(await host.perform({ type: 'activate', change }), OK);
  t.match(host.system?.change?.activated, OK, 'web.service may have to wait for another one');
  const check = host.perform({ type: 'check', change });
  const reason = (): Promise<string> => host.read('data/rollout/change/reason');
  while (!(await reason()).includes('failed on')) await new Promise((resolve) => setTimeout(resolve, 20));
  t.match(await reason(), /failed on the new system: web\.service$/, 'poll.service has ended well');
  await host.write('states/web.service', 'active\n');
  t.same(await check, OK);
  t.match(host.system?.change?.checked, OK);
});

t.test('a new n3xd continues an activation, and judges it by the host', { buffered: true }, async (t) => {
  await using host = await TestNixos.create();
  await host.misbehave('new', 'sleep 1; echo failed >"$D/states/web.service"; code=4');
  const change = host.change();
  t.same(await host.perform({ type: 'arm', change }), OK);
  void host.perform({ type: 'activate', change });
  while ((await host.calls()).length === 0) await new Promise((resolve) => setTimeout(resolve, 20));
  await host.restart();
  t.match(host.system?.change, { decision: 'open', armed: true, activated: undefined });
  t.same(await host.perform({ type: 'activate', change }), OK);
  const activated = { ok: false, message: 'failed on the new system: web.service' };
  t.same(host.system?.change?.activated, activated, 'old.service had failed before');
  t.same(await host.calls(), ['test new']);
});

t.test('what somebody else does to the host stays', { buffered: true }, async (t) => {
  await using host = await TestNixos.create();
  const other = await host.addSystem('other');
  const change = host.change();
  t.same(await host.perform({ type: 'arm', change }), OK);
  t.same(await host.perform({ type: 'activate', change }), OK);
  await host.link('current', 'other');
  await host.link('profiles/system', 'other');
  t.same(await host.perform({ type: 'check', change }), OK);
  const message = `somebody else has changed this host to ${other} meanwhile`;
  t.same(host.system?.change?.checked, { ok: false, message, interrupted: 'changed' });
  t.same(await host.perform({ type: 'back', token: 7, reason: message, interrupted: 'changed' }), OK);
  t.match(host.system, {
    running: other,
    next: other,
    change: { decision: 'back', isOver: true, interrupted: /^changed$/ },
  });
  t.equal(host.system?.change?.message.match(/somebody else/g)?.length, 1, 'it is said once');
  t.same(await host.calls(), ['test new']);
});

t.test('a system that cannot become the boot default is given up after all', { buffered: true }, async (t) => {
  await using host = await TestNixos.create();
  await host.misbehave('new', '[ "$1" = test ] || code=1');
  await tryNew(t, host);
  t.same(await host.perform({ type: 'keep', token: 7 }), OK);
  t.same(await host.perform({ type: 'commit', token: 7 }), OK);
  t.match(host.system, {
    running: host.path('old'),
    next: host.path('old'),
    change: { decision: 'back', isOver: true, message: /^the boot loader could not be updated/ },
  });
});

t.test('a change that cannot begin leaves no record', { buffered: true }, async (t) => {
  await using host = await TestNixos.create();
  const gone = await host.perform({ type: 'arm', change: host.change('gone') });
  t.match(gone, { ok: false, final: true, message: /no longer in the store/ });
  const moved = await host.perform({ type: 'arm', change: host.change('new', { from: host.path('new') }) });
  t.match(moved, { ok: false, final: true, message: /somebody else/ });
  t.equal(host.system?.change, undefined);
  t.same(await host.perform({ type: 'arm', change: host.change() }), OK);
  const second = await host.perform({ type: 'arm', change: host.change('new', { token: 8 }) });
  t.match(second, { ok: false, message: /another system change/ });
});

t.test('a host that was updated is looked at again', { buffered: true }, async (t) => {
  await using host = await TestNixos.create();
  const checks = [{ type: 'unit', unit: 'sshd.service' }] as const;
  const watch = { type: 'watch', createdIndex: 5, checks } as const;
  t.same(await host.perform(watch), OK);
  t.equal(host.system?.ill, undefined, 'old.service had failed before');
  await host.write('states/web.service', 'failed\n');
  t.same(await host.perform(watch), OK);
  t.match(host.system?.ill, { createdIndex: 5, message: /web\.service/ });
});

t.test('a check of a unit that does not exist fails immediately', { buffered: true }, async (t) => {
  await using host = await TestNixos.create();
  const change = host.change('new', { checks: [{ type: 'unit', unit: 'none.service' }] });
  for (const type of ['arm', 'activate', 'check'] as const) t.same(await host.perform({ type, change }), OK, type);
  t.same(host.system?.change?.checked, { ok: false, message: 'the new system has no none.service' });
});

t.test('a configuration that cannot be built is told from a network that fails', { buffered: true }, async (t) => {
  await using host = await TestNixos.create();
  const build = (name: string): Promise<unknown> =>
    host.perform({ type: 'build', name: 'r1', createdIndex: 5, spec: { ...SPEC, flake: host.flake(name) } });
  t.same(await build('missing'), OK);
  t.match(host.system?.built, { to: null, message: /has no nixosConfigurations\.n1/ });
  t.same(await build('broken'), OK);
  t.match(host.system?.built, { to: null, message: /builder for 'x\.drv' failed with exit code 1$/ });
  const flake = 'git+file:///etc/nixos/infra?dir=hosts';
  t.same(await host.perform({ type: 'build', name: 'r1', createdIndex: 5, spec: { ...SPEC, flake } }), OK);
  t.match(host.system?.built, {
    to: null,
    message: /belongs to another user: use --flake path:\/etc\/nixos\/infra\?dir=hosts,/,
  });
  t.same(await build('input'), OK);
  t.match(host.system?.built, {
    to: null,
    message: /belongs to another user: name it as path:\/srv\/lib in the flake/,
  });
  const installer = (name: string): string =>
    `\nexport INSTALL_BOOTLOADER='/nix/store/${'0'.repeat(32)}-install-${name}.sh'`;
  await appendFile(join(host.path('old'), 'bin/switch-to-configuration'), installer('systemd-boot'));
  await appendFile(join(host.path('new'), 'bin/switch-to-configuration'), installer('grub'));
  t.same(await build('new'), OK);
  t.match(host.system?.built, { to: null, message: /another boot loader \(install-grub\.sh, not install-systemd/ });
  t.match(await build('offline'), { ok: false, message: /cannot fetch/ });
});

/** The boot menu of systemd-boot with one entry for each system. The first is the default. */
function menu(host: TestNixos, ...names: string[]): string {
  const entry = (name: string, at: number): unknown => ({
    id: `nixos-${name}+3.conf`,
    options: `init=${host.path(name)}/init loglevel=4`,
    isDefault: at === 0,
  });
  return JSON.stringify(names.map(entry));
}

t.test(
  'another kernel is tried for one boot, and becomes the default when it is kept',
  { buffered: true },
  async (t) => {
    await using host = await TestNixos.create();
    await host.addSystem('kernel', 'k2');
    const spec = { ...SPEC, flake: host.flake('kernel') };
    const build = { type: 'build', name: 'r1', createdIndex: 5, spec } as const;
    t.same(await host.perform(build), OK);
    t.match(host.system?.built, {
      to: null,
      message: /neither systemd-boot nor GRUB.*needs a reboot: kernel parameters/,
    });
    await host.write('entries.json', menu(host, 'old', 'kernel'));
    t.same(await host.perform(build), OK);
    t.match(host.system?.built, {
      to: host.path('kernel'),
      way: 'reboot',
      message: /^needs a reboot: kernel parameters/,
    });

    const change = host.change('kernel', { way: 'reboot' });
    t.same(await host.perform({ type: 'arm', change }), OK);
    void host.perform({ type: 'activate', change });
    while (!(await host.calls()).includes('reboot')) await new Promise((resolve) => setTimeout(resolve, 50));
    const tried = ['oneshot ', 'oneshot nixos-kernel.conf', 'reboot'];
    t.same(await host.calls(), ['set n3xtrial kernel', 'boot old', ...tried]);
    // The host may be slow to shut down, and an n3xd that starts meanwhile continues.
    await host.restart();
    void host.perform({ type: 'activate', change });
    const isAgain = async (): Promise<boolean> => (await host.calls()).filter((call) => call === 'reboot').length === 2;
    while (!(await isAgain())) await new Promise((resolve) => setTimeout(resolve, 50));
    t.same((await host.calls()).slice(5), tried);
    await host.reboot('kernel');
    t.match(host.system, {
      next: host.path('old'),
      change: { decision: 'open', armed: true, activated: OK, isOver: false },
    });
    t.same(await host.perform({ type: 'check', change }), OK);
    await host.write('entries.json', menu(host, 'kernel', 'old'));
    t.same(await host.perform({ type: 'keep', token: 7 }), OK);
    t.same(await host.perform({ type: 'commit', token: 7 }), OK);
    t.match(host.system, { next: host.path('kernel'), change: { decision: 'keep', isOver: true } });
    t.same((await host.calls()).slice(8), ['set system kernel', 'boot kernel']);
    t.notOk(await exists(join(host.places.profiles, 'system-profiles/n3xtrial')));
  },
);

t.test(
  'a system with another boot loader is kept beside the old menu of the former one',
  { buffered: true },
  async (t) => {
    await using host = await TestNixos.create();
    await host.write('entries.json', menu(host, 'old'));
    await mkdir(join(host.places.boot, 'grub'), { recursive: true });
    await host.write('boot/grub/grub.cfg', `  linux /kernel init=${host.path('new')}/init loglevel=4\n`);
    await tryNew(t, host);
    t.same(await host.perform({ type: 'keep', token: 7 }), OK);
    t.same(await host.perform({ type: 'commit', token: 7 }), OK);
    t.match(host.system, { next: host.path('new'), change: { decision: 'keep', isOver: true, message: '' } });
  },
);

t.test('the build refuses a trial boot that might become the default', { buffered: true }, async (t) => {
  await using host = await TestNixos.create();
  await host.addSystem('kernel', 'k2');
  await mkdir(join(host.places.boot, 'loader'), { recursive: true });
  const build = async (generation: number, settings: string, name = 'kernel'): Promise<unknown> => {
    const entry = { version: `Generation ${generation} NixOS`, options: `init=${host.path('old')}/init` };
    await host.write('entries.json', JSON.stringify([{ ...entry, isDefault: true }]));
    await host.write('boot/loader/loader.conf', `timeout 5\n${settings}\n`);
    await host.perform({ type: 'build', name: 'r1', createdIndex: 5, spec: { ...SPEC, flake: host.flake(name) } });
    return host.system?.built;
  };
  const tried = { to: host.path('kernel'), way: 'reboot' };
  t.match(await build(1, 'default nixos-*'), { to: null, message: /no fixed default.*canTouchEfiVariables/ });
  t.same(await host.calls(), [], 'nothing was changed');
  t.has(await build(1, 'default nixos-*', 'new'), { to: host.path('new'), way: 'live' });
  t.has(await build(12, 'default nixos-*'), tried, 'a later generation stays first in the menu');
  t.has(await build(1, 'default nixos-generation-1.conf'), tried, 'the file names the default');
  t.has(await build(1, 'preferred nixos-old.conf\ndefault nixos-*'), tried, 'also with boot counting');
  await mkdir(host.places.efiVariables);
  await host.write('efivars/LoaderEntryDefault-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f', 'nixos-old.conf');
  t.has(await build(1, 'default nixos-*'), tried, 'a variable names it');
});

t.test('a system that does not boot, or does not pass its checks then, is given up', { buffered: true }, async (t) => {
  await using host = await TestNixos.create();
  await host.addSystem('kernel', 'k2');
  await host.write('entries.json', menu(host, 'old', 'kernel'));
  const change = host.change('kernel', { way: 'reboot' });
  t.same(await host.perform({ type: 'arm', change }), OK);
  void host.perform({ type: 'activate', change });
  while (!(await host.calls()).includes('reboot')) await new Promise((resolve) => setTimeout(resolve, 50));
  await host.reboot('kernel');
  void host.perform({ type: 'back', token: 7, reason: 'ill' });
  while ((await host.calls()).filter((call) => call === 'reboot').length < 2) {
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  await host.reboot('old');
  t.match(host.system?.change, { decision: 'back', armed: false, isOver: false });
  t.same(await host.perform({ type: 'back', token: 7, reason: '' }), OK);
  t.match(host.system, { running: host.path('old'), change: { isOver: true, message: 'ill' } });
  t.same((await host.calls()).slice(7), ['oneshot ', 'boot old'], 'the boot menu is as before');
});

t.test('an abort that comes too late for the reboot is carried out after the boot', { buffered: true }, async (t) => {
  await using host = await TestNixos.create();
  await host.addSystem('kernel', 'k2');
  await host.write('entries.json', menu(host, 'old', 'kernel'));
  const change = host.change('kernel', { way: 'reboot' });
  t.same(await host.perform({ type: 'arm', change }), OK);
  void host.perform({ type: 'activate', change });
  await host.called('reboot');
  // The decision is on the disk, but the boot loader starts the new system all the same.
  const record = join(host.places.directory, 'change');
  await rename(join(record, 'open'), join(record, 'back'));
  await host.reboot('kernel');
  const reboots = async () => (await host.calls()).filter((call) => call === 'reboot').length;
  while ((await reboots()) < 2) await new Promise((resolve) => setTimeout(resolve, 50));
  t.same((await host.calls()).slice(-2), ['oneshot ', 'reboot']);
});

t.test('the build refuses a trial boot with an external installer of the boot menu', { buffered: true }, async (t) => {
  await using host = await TestNixos.create();
  await host.addSystem('kernel', 'k2');
  await host.write('entries.json', menu(host, 'old'));
  const build = async (name: string): Promise<unknown> => {
    await host.perform({ type: 'build', name: 'r1', createdIndex: 5, spec: { ...SPEC, flake: host.flake(name) } });
    return host.system?.built;
  };
  // The name that lanzaboote gives its hook.
  const installer = `\nexport INSTALL_BOOTLOADER='/nix/store/${'0'.repeat(32)}-bootinstall'`;
  for (const name of ['old', 'new', 'kernel'])
    await appendFile(join(host.path(name), 'bin/switch-to-configuration'), installer);
  t.match(await build('kernel'), {
    to: null,
    message: /external installer \(bootinstall\).*"nixos-rebuild boot".*"n3xctl host reboot \S+ --drain"/,
  });
  t.has(await build('new'), { to: host.path('new'), way: 'live' }, 'a live switch needs no entry');
});
