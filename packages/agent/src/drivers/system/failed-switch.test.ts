/** Switches that are not kept. The lines of output are those of NixOS's switch-to-configuration. */
import { appendFile, chmod, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { RolloutSpec } from '@n3x/core/model/rollout/rollout';
import t from 'tap';
import { TestNixos } from './test-nixos.ts';

t.jobs = 4;

/** Activates the new system. Resolves with the reason for going back, whoever has found it; empty if there is none. */
async function verdict(
  host: TestNixos,
  misdeed: string,
  afterArming = async (): Promise<void> => undefined,
): Promise<string> {
  await host.misbehave('new', `if [ "$1" = test ]; then ${misdeed}; fi`);
  const change = host.change();
  await host.perform({ type: 'arm', change });
  await afterArming();
  await host.perform({ type: 'activate', change });
  const found = host.system?.change;
  return (found?.decision === 'back' ? found.message : found?.activated?.message) ?? 'no verdict';
}

const says = (text: string): string => `code=4 says='${text}'`;
const NO_FAILED_UNIT = 'rm "$D/states/old.service"';

/** What the new system does, and the reason. `old.service` has failed before, so the exit code alone says nothing. */
const SWITCHES: readonly (readonly [string, string, RegExp])[] = [
  ['only a unit that had failed before', 'code=4', /^$/],
  ['a job of such a unit', says('Failed to start old.service'), /^$/],
  ['the unit that marks a boot as good', says('Failed to start systemd-bless-boot.service'), /^$/],
  ['a complaint of an activation script that goes on', 'echo "Failed to stop x.service: not loaded"; code=4', /^$/],
  ['an error of an activation script that goes on', 'echo "Error: ipv4: Address already assigned."; code=4', /^$/],
  ['an error that ends the program', 'echo "Error: Failed to open dbus connection"; exit 1', /open dbus connection$/],
  ['a process that an activation script leaves', '(sleep 1000 &)', /^$/],
  ['a reload', says('Failed to reload firewall.service'), /\(exit code 4\): Failed to reload firewall\.service$/],
  ['a refused start', says('Failed to start site.service: Unit db.service not found.'), /site\.service: Unit db/],
  [
    'a restart and a stop',
    says('Failed to restart a.socket\\nFailed to stop srv.mount'),
    /a\.socket; Failed to stop srv/,
  ],
  ['a unit with a similar name', says('Failed to start ld.service'), /Failed to start ld\.service$/],
  ['the units of a user', says('warning: user activation for alice failed'), /user activation for alice/],
  ['the activation script, whose 2 became a 4', 'echo "Failed to run activate script"; code=4', /activate script$/],
  ['a 4 without any reason', `${NO_FAILED_UNIT}; code=4`, /\(exit code 4\): no reason given$/],
  ['an errno of 4', 'ln -sfn "$system" "$D/current"; echo "Unable to list users with logind: x"; exit 4', /logind/],
  ['an errno of 11', 'echo "stopping the following units: a.service"; exit 11', /\(exit code 11\)/],
  [
    'emergency mode',
    'echo active | tee "$D/states/emergency.target" >"$D/states/-.mount"; exit 1',
    /^the new system went into emergency mode, mnt-data\.mount did not start/,
  ],
];
for (const [what, misdeed, reason] of SWITCHES) {
  t.test(`judged by its output: ${what}`, { buffered: true }, async (t) => {
    await using host = await TestNixos.create();
    t.match(await verdict(host, misdeed), reason);
  });
}

t.test('a user whose manager had failed before does not count', { buffered: true }, async (t) => {
  await using host = await TestNixos.create();
  await writeFile(join(host.directory, 'states', 'user@0.service'), 'failed\n');
  t.equal(await verdict(host, `${NO_FAILED_UNIT}; ${says('warning: user activation for root failed')}`), '');
});

t.test('a change that an older n3xd began is judged without the help of its script', { buffered: true }, async (t) => {
  for (const [misdeed, reason] of [
    ['true', /^$/],
    [NO_FAILED_UNIT, /^a job of the switch to the new system failed/],
  ] as const) {
    await using host = await TestNixos.create();
    const record = 'data/rollout/change';
    const found = await verdict(host, 'true', async () => {
      await rm(join(host.directory, record, 'failed'));
      if (misdeed === NO_FAILED_UNIT) await rm(join(host.directory, 'states/old.service'));
      await host.link('current', 'new');
      await host.write(`${record}/began`, '');
      await host.write(`${record}/switched`, '4');
    });
    t.match(found, reason);
  }
});

const WANTED = 'WantedBy=multi-user.target\nConditionResult=no\nConditionTimestampMonotonic=0\n';
/** Properties of a unit that the switch leaves inactive, and whether it should run. */
const STOPPED: readonly (readonly [string, string, boolean])[] = [
  ['it is wanted', WANTED, true],
  ['it is required by a name with an escape', 'RequiredBy=x.target "a\\\\x2db.service"\n', true],
  ['nothing wants it', '', false],
  ['what wants it is inactive too', 'WantedBy=graphical.target\n', false],
  ['it is masked', `LoadState=masked\n${WANTED}`, false],
  ['its condition is not met', `ConditionTimestampMonotonic=7\n${WANTED}`, false],
  ['it now runs once and ends', `Type=oneshot\nRemainAfterExit=no\n${WANTED}`, false],
  ['it runs once and should remain', `Type=oneshot\nRemainAfterExit=yes\n${WANTED}`, true],
  ['its socket listens', `TriggeredBy=sshd.socket\n${WANTED}`, false],
];
for (const [what, properties, mustRun] of STOPPED) {
  t.test(`a unit has stopped, and ${what}`, { buffered: true }, async (t) => {
    await using host = await TestNixos.create();
    for (const unit of ['multi-user.target', 'sshd.socket', 'a\\x2db.service'])
      await host.write(`states/${unit}`, 'active\n');
    await host.write('properties/sshd.service', properties);
    const found = await verdict(host, 'echo inactive >"$D/states/sshd.service"');
    t.equal(found, mustRun ? 'no longer running on the new system: sshd.service' : '');
  });
}

t.test('a unit that stops after the switch holds the checks up', { buffered: true }, async (t) => {
  await using host = await TestNixos.create();
  await host.write('states/multi-user.target', 'active\n');
  await host.write('properties/sshd.service', WANTED);
  t.equal(await verdict(host, 'true'), '');
  await host.write('states/sshd.service', 'inactive\n');
  const check = host.perform({ type: 'check', change: host.change() });
  const reason = (): Promise<string> => host.read('data/rollout/change/reason');
  while (!(await reason()).includes('checks')) await new Promise((resolve) => setTimeout(resolve, 50));
  t.match(await reason(), /no longer running on the new system: sshd\.service$/);
  await host.write('states/sshd.service', 'active\n');
  await check;
  t.match(host.system?.change?.checked, { ok: true });
});

t.test(
  "a reboot needs the consent of the new system's checks, at the build and at its turn",
  { buffered: true },
  async (t) => {
    await using host = await TestNixos.create();
    const system = await host.addSystem('kernel', 'k2');
    const entry = (name: string): unknown => ({
      id: name,
      options: `init=${host.path(name)}/init`,
      isDefault: name === 'old',
    });
    await host.write('entries.json', JSON.stringify([entry('old'), entry('kernel')]));
    await appendFile(
      join(system, 'bin/switch-to-configuration'),
      `export PRE_SWITCH_CHECK='${host.directory}/check'\n`,
    );
    await host.write('check', `#!/bin/sh\necho "no $2 of $1" >&2\ntest -e ${host.directory}/allowed\n`);
    await chmod(join(host.directory, 'check'), 0o755);
    const spec: RolloutSpec = {
      action: 'switch',
      canary: 0,
      maxUnavailable: 1,
      soakSeconds: 0,
      timeoutSeconds: 60,
      checks: [],
      drainSeconds: 0,
      offline: 'skip',
      flake: host.flake('kernel'),
    };
    const build = { type: 'build', name: 'r1', createdIndex: 5, spec } as const;
    await host.perform(build);
    t.match(host.system?.built, { to: null, message: `failed (system.preSwitchChecks): no boot of ${system}` });
    await host.write('allowed', '');
    await host.perform(build);
    t.match(host.system?.built, { to: system, way: 'reboot' });

    await rm(join(host.directory, 'allowed'));
    const change = host.change('kernel', { way: 'reboot' });
    await host.perform({ type: 'arm', change });
    await Promise.race([host.perform({ type: 'activate', change }), host.called('reboot')]);
    t.match(host.system?.change, { decision: 'back', message: /^the pre-switch checks of the new system failed/ });
    t.notOk((await host.calls()).includes('reboot'));
  },
);
