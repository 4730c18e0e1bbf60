/**
 * Switches that fail without a failed unit, or that take away what the way back needs. After each, the host must be on its
 * previous system, by itself, and say why. One host is enough: its timer and its record do the work.
 */
import t from 'tap';
import type { Settings } from '../nixos/settings.ts';
import { Lab } from './lab.ts';
import { at, ROLLOUT_MS, Rollouts, stateOf } from './rollout.ts';

const lab = await Lab.start({ hosts: 1, nixos: true });
t.teardown(() => lab.destroy());
await lab.form();
const rollouts = new Rollouts(lab);
const host = lab.host('n1');

const WANTED = '[Install]\nWantedBy=multi-user.target\n';
const RUNS = '[Service]\nExecStart=/usr/bin/sleep infinity\n';

/** Like NixOS's firewall, it has no rules after a failed reload, stays active, and outlives emergency mode. */
function firewall(rules: string, command = `echo ${rules} >/run/rules`): string {
  const service = 'Type=oneshot\nRemainAfterExit=yes\nX-ReloadIfChanged=true';
  const commands = `ExecStart=/bin/sh -c '${command}'\nExecReload=/bin/sh -c 'rm -f /run/rules; ${command}'`;
  return `[Unit]\nDefaultDependencies=no\n[Service]\n${service}\n${commands}\n${WANTED}`;
}

const UNITS = {
  'firewall.service': firewall('good'),
  'database.service': RUNS,
  'site.service': `[Unit]\nBindsTo=database.service\nAfter=database.service\n${RUNS}${WANTED}`,
  // It makes the exit code of every switch 4.
  'neglected.service': `[Service]\nType=oneshot\nExecStart=/usr/bin/false\n${WANTED}`,
};

/** The good system with some changes. */
function good({ units, ...others }: Settings = {}): Settings {
  return { units: { ...UNITS, ...units }, ...others };
}

const bootId = (): Promise<string> => host.must(['cat', '/proc/sys/kernel/random/boot_id']);

await t.test('a unit that had failed before stops no rollout', async (t) => {
  const flake = await lab.configuration('by-hand', { units: { 'neglected.service': UNITS['neglected.service'] } });
  t.match(await host.run(['nixos-rebuild', 'test', '--flake', flake], { timeoutMs: ROLLOUT_MS }), {
    stderr: /failed: neglected/,
  });
  await rollouts.start('good', good(), [host]);
  t.same(await rollouts.ended(t, 'good'), { n1: 'updated' });
  t.same(await stateOf(host), at('good'));
});

interface Case {
  readonly problem: string;
  readonly settings: Settings;
  readonly reason: RegExp;
  readonly reboots?: true;
}

const CASES: Readonly<Record<string, Case>> = {
  firewall: {
    problem: 'its firewall does not reload',
    settings: { units: { 'firewall.service': firewall('', 'exit 2') } },
    reason: /^the switch to the new system failed \(exit code 4\): Failed to reload firewall\.service$/,
  },
  stopped: {
    problem: 'the switch leaves a service stopped, and no job fails',
    settings: { units: { 'database.service': `[Unit]\nConditionPathExists=/nowhere\n${RUNS}` } },
    reason: /^no longer running on the new system: site\.service$/,
  },
  mount: {
    problem: 'a file system does not exist',
    settings: {
      fileSystems: { '/mnt/my-data': { device: '/srv/missing.img', fsType: 'ext4', options: ['defaults'] } },
      units: { 'firewall.service': firewall('other') },
    },
    reason: /^the new system went into emergency mode, mnt-my\\x2ddata\.mount did not start$/,
  },
  busless: {
    problem: 'it has no bus',
    settings: { faults: ['no-bus'] },
    reason: /^the switch to the new system failed \(exit code 1\): Error: Failed to process dbus messages/,
  },
  hidden: {
    problem: 'a file system hides the record of the change',
    settings: {
      fileSystems: { '/var/lib/n3x/rollout': { device: 'tmpfs', fsType: 'tmpfs', options: ['size=1m'] } },
    },
    reason: /^the new system has mounted a file system over \/var\/lib\/n3x\/rollout\/change$/,
  },
  wrecked: {
    problem: 'only a reboot brings the bus back',
    settings: {
      activation:
        'mkdir -p /run/systemd/system.control; ln -s /dev/null /run/systemd/system.control/dbus.service; systemctl stop dbus.socket dbus.service',
    },
    reason:
      /; the previous system could not be activated \(.*Failed to open dbus connection\), so the host has rebooted$/,
    reboots: true,
  },
};
for (const [version, { problem, settings, reason, reboots = false }] of Object.entries(CASES)) {
  await t.test(`a host returns from a new system: ${problem}`, async (t) => {
    const boot = await bootId();
    await rollouts.mustReturn(t, host, version, good(settings));
    t.match(await rollouts.reason(version, host), reason);
    t.equal((await bootId()) !== boot, reboots, 'it reboots only if it must');
    const state = 'systemctl is-system-running --wait; cat /run/rules; systemctl is-active site dbus';
    t.equal((await host.run(['sh', '-c', state])).stdout, 'degraded\ngood\nactive\nactive\n');
  });
}

await t.test('a system that needs a reboot must pass its pre-switch checks first', async (t) => {
  const check = 'test -e /run/allowed || { echo "no $2 today"; exit 1; }';
  await rollouts.start('checked', good({ kernelParams: ['quiet'], check }), [host]);
  t.same(await rollouts.ended(t, 'checked'), { n1: 'failed' });
  t.match(await rollouts.reason('checked', host), /^the pre-switch checks of the new system failed .*: no boot today/);
  await host.must(['touch', '/run/allowed']);
  await rollouts.start('allowed', good({ kernelParams: ['quiet'], check }), [host]);
  t.same(await rollouts.ended(t, 'allowed'), { n1: 'updated' });
});
