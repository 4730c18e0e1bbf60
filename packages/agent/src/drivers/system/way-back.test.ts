/** Ways back on which the previous system's switch-to-configuration fails. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { TestNixos } from './test-nixos.ts';

t.jobs = 4;
const BACK = { type: 'back', token: 7, reason: 'ill' } as const;
const NO_BUS = 'echo "Error: Failed to open dbus connection"; exit 1';

/** A host that runs the new system, with an open change. `misdeed`: what each switch to the previous system does. */
async function switched(
  misdeed: string,
  prepare = async (_: TestNixos): Promise<void> => undefined,
): Promise<TestNixos> {
  const host = await TestNixos.create();
  await host.hurry();
  await host.misbehave('old', `if [ "$1" = test ]; then ${misdeed}; fi`);
  await prepare(host);
  const change = host.change('new', { timeoutSeconds: 600 });
  await host.perform({ type: 'arm', change });
  await host.perform({ type: 'activate', change });
  return host;
}

/** Resolves with what was done when the host reboots or the change is over. */
async function goBack(host: TestNixos): Promise<string[]> {
  await Promise.race([host.perform(BACK), host.called('reboot')]);
  return (await host.calls()).slice(1).filter((call) => call !== 'oneshot ');
}

t.test('without a bus, the previous system is activated directly, with its units', { buffered: true }, async (t) => {
  await using host = await switched(`grep -q 'activate old' "$D/calls" || { ${NO_BUS}; }`);
  const units = {
    'added.service': [undefined, 'new'],
    'firewall.service': ['X-ReloadIfChanged=true', 'new'],
    'kept.service': ['X-RestartIfChanged=false', 'new'],
    'microvm@web.service': ['old', 'new'],
    'same.service': ['same', 'same'],
    'web.service': ['old', 'new'],
  };
  for (const [unit, texts] of Object.entries(units)) {
    await host.write(`states/${unit}`, 'active\n');
    for (const [at, text] of texts.entries()) {
      if (text !== undefined)
        await writeFile(join(host.path(at === 0 ? 'old' : 'new'), 'etc/systemd/system', unit), text);
    }
  }
  t.same(await goBack(host), [
    ...['test old', 'stop added.service', 'activate old'],
    ...['try-reload-or-restart firewall.service', 'try-restart web.service', 'test old'],
  ]);
  t.match(host.system, { running: host.path('old'), change: { isOver: true, message: /^ill$/ } });
});

const FOUR_MORE = Array.from({ length: 4 }, () => ['activate old', 'test old']).flat();
const HALFWAY = 'echo "activating the configuration..."; ln -sfn "$system" "$D/current"';
const LASTING: readonly (readonly [string, string, readonly string[]])[] = [
  ['it has no bus', NO_BUS, FOUR_MORE],
  ['it ends with an errno of 2', `${HALFWAY}; exit 2`, FOUR_MORE],
  ['it ends with an errno of 4', `${HALFWAY}; exit 4`, FOUR_MORE],
  ['it leaves the host in emergency mode', 'echo active >"$D/states/emergency.target"', FOUR_MORE],
  ['it hangs until its time limit', 'exit 124', []],
  ['its lock is never free', 'exit 11', Array.from({ length: 28 }, () => 'test old')],
];
for (const [what, misdeed, attempts] of LASTING) {
  t.test(`the way back ends in a reboot: ${what}`, { buffered: true }, async (t) => {
    await using host = await switched(misdeed);
    t.same(await goBack(host), ['test old', ...attempts, 'reboot']);
    await host.reboot('old');
    await host.perform(BACK);
    const message = /^ill; the previous system could not be activated \(exit code \d+.*\), so the host has rebooted$/;
    t.match(host.system, { running: host.path('old'), next: host.path('old'), change: { isOver: true, message } });
    t.equal((await host.calls()).at(-1), 'reboot', 'and that is all');
  });
}

t.test('a job that fails on the way back needs no reboot, and is reported', { buffered: true }, async (t) => {
  await using host = await switched("code=4 says='Failed to start web.service'");
  t.same(await goBack(host), ['test old']);
  t.match(host.system?.change?.message, /^ill; .* not all of it: Failed to start web\.service$/);
});

t.test('a switch that has changed nothing needs no way back', { buffered: true }, async (t) => {
  await using host = await switched(NO_BUS, (host) => host.misbehave('new', NO_BUS));
  t.same(await goBack(host), []);
  t.match(host.system?.change, { isOver: true, message: /Failed to open dbus connection$/ });
});

t.test(
  'a new system that was the boot default already is replaced before the reboot',
  { buffered: true },
  async (t) => {
    await using host = await switched(NO_BUS, (host) => host.link('profiles/system', 'new'));
    t.same((await goBack(host)).slice(-3), ['set system old', 'boot old', 'reboot']);
  },
);

t.test('no reboot starts the new system', { buffered: true }, async (t) => {
  await using host = await switched(NO_BUS);
  await host.write('entries.json', JSON.stringify([{ options: `init=${host.path('new')}/init`, isDefault: true }]));
  t.notOk((await goBack(host)).includes('reboot'));
  t.match(host.system?.change, { isOver: true, message: /^ill; the host needs help: .* would start the new system$/ });
});

t.test('reboots that do not help end after three', { buffered: true }, async (t) => {
  await using host = await switched(NO_BUS);
  const reboots = async (): Promise<number> => (await host.calls()).filter((call) => call === 'reboot').length;
  for (let count = 1; count <= 3; count++) {
    void host.perform(BACK);
    while ((await reboots()) < count) await new Promise((resolve) => setTimeout(resolve, 50));
    await host.reboot('new');
  }
  await host.perform(BACK);
  t.equal(await reboots(), 3);
  t.match(host.system?.change, { isOver: true, message: /^ill; the host needs help: .* also after reboots$/ });
});

t.test('a boot menu that cannot be written keeps no host on the new system', { buffered: true }, async (t) => {
  await using host = await switched('true');
  await host.misbehave('old', '[ "$1" = test ] || code=1');
  await host.link('profiles/system', 'new');
  t.notOk((await goBack(host)).includes('reboot'));
  t.match(host.system, {
    running: host.path('old'),
    change: { isOver: true, message: /^ill; the boot loader could not/ },
  });
});

t.test('a change whose record is hidden is not over, and goes back', { buffered: true }, async (t) => {
  const record = '"$D/data/rollout/change"';
  const unhide = `until [ -e "$D/seen" ]; do sleep 1; done; mv "$D/hidden" ${record}`;
  await using host = await switched(unhide, (host) => host.misbehave('new', `mv ${record} "$D/hidden"`));
  await host.called('test old');
  await host.driver.observe();
  t.match(host.system?.change, { token: 7, isOver: false });
  await host.write('seen', '');
  while (!(await host.perform(BACK)).ok) await new Promise((resolve) => setTimeout(resolve, 50));
  t.match(host.system, { running: host.path('old'), change: { isOver: true, message: /mounted a file system over/ } });
});

t.test('a power cut is not the fault of the new system', { buffered: true }, async (t) => {
  await using host = await switched('true');
  await host.reboot('old');
  t.match(host.system?.change, { decision: 'back', interrupted: 'restarted' });
});
