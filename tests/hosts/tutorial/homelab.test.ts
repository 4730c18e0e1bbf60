/**
 * Runs the commands of docs/start/homelab.md on three hosts, and compares their output with the page. To update the page,
 * take the outputs that this test prints.
 *
 * The lab has no NixOS and no internet. So `nixos-rebuild` and the systems of the rollout are the double's, and `STAND_INS`
 * replaces a few commands. tests/evaluation/homelab.ts runs the first step with a Nix that can lock the real flake.
 */
import { copyFile, cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { VmView } from '@n3x/core/api/schemas';
import t, { type Test } from 'tap';
import { read } from '../../architecture/sources.ts';
import { debianImage } from '../../debian/image.ts';
import { until } from '../../e2e/until.ts';
import type { Host } from '../host.ts';
import { run } from '../run-command.ts';
import { HOME, startHomelab, type } from './homelab.ts';
import { fits, type Step, stepsOf, type Variables } from './transcript.ts';

const timeoutMs = 900_000;
const WEB_UI = 'https://192.168.1.10:7443';

const VARIABLES: Variables = [
  // It appears only if the guest takes long to boot.
  [/^note: waiting for the ssh server .*$/gm, ''],
  [/^n3x1\.\S+/gm, 'TOKEN'],
  [/\b[0-9a-f]{8,}\b(?:\.\.\.)?/g, 'ID'],
  [/\bv\d+-\d\b/g, 'VOLUME'],
  [/(?:\d{4}-\d\d-\d\dT)?\d\d:\d\d:\d\dZ?/g, 'TIME'],
  [/\b[\d.]+(?: m?s\b|[BKMG]\/s)/g, 'FIGURE'],
  [/\b\d+[sm]\b|(?<= in )\d:\d\d|(?<=copy of )\d\d:\d\d/g, 'AGE'],
  [/\b\d+(?:\.\d)? [MG]iB/g, 'SIZE'],
  [/\br\d+\b/g, 'ROLLOUT'],
  [/\([0-9a-z]{7}\)/g, 'SYSTEM'],
];

/** Any host may lead. The VM begins on n2, and either of the others may take it over. */
function variablesOf(command: string): Variables {
  return [...VARIABLES, [command.startsWith('n3xctl vm ') ? /\bn[13]\b/g : /\bn\d\b/g, 'HOST']];
}

/** The template's hosts and packages, as systems of the double. */
const FLAKE = `{
  outputs = _: {
    nixosConfigurations = builtins.mapAttrs (name: _:
      let
        host = ./hosts + "/\${name}";
        hasHtop = builtins.match ".*pkgs.htop.*" (builtins.readFile ./host.nix) != null;
      in
      import (host + "/system.nix") (builtins.fromJSON (builtins.readFile (host + "/base.json"))) name {
        label = "26.11";
        packages = if hasHtop then { htop = "3.4.1"; } else { };
      }
    ) (import ./settings.nix).hosts;
  };
}`;

t.setTimeout(4 * timeoutMs);
const image = await debianImage();
const { lab, laptopKey, messages } = await startHomelab(t);
const n1 = lab.host('n1');
const fileOf = (host: Host, path: string) => join(lab.place.directory, host.name, path);
const hostAt = (command: string) => lab.host(`n${/192\.168\.1\.1(\d)/.exec(command)?.[1]}`);

async function copy(from: Host, source: string, to: Host, target: string): Promise<void> {
  await cp(fileOf(from, source), fileOf(to, target), { recursive: true, verbatimSymlinks: true });
  await to.must(['chown', '-R', 'alice:', target]);
}

/** The folder of the reader's shell on each host. */
const folders = new Map<string, string>();

type Action = (host: Host, command: string) => Promise<unknown>;

/** Commands that the lab cannot run, and what it does instead. */
const STAND_INS: readonly (readonly [RegExp, Action])[] = [
  // The hosts have Git and XFS already.
  [/^nix-shell /, async () => undefined],
  // They have no sshd.
  [
    /^scp .*:\/etc\/nixos /,
    (host, line) => copy(hostAt(line), 'etc/nixos', host, `${HOME}/homelab/hosts/${hostAt(line).name}`),
  ],
  [/^scp -rq ~\/homelab /, (host, line) => copy(host, `${HOME}/homelab`, hostAt(line), `${HOME}/homelab`)],
  [
    /nix flake lock$/,
    async (host) => {
      await host.write({ [`${HOME}/homelab/flake.nix`]: FLAKE });
      await rm(fileOf(host, `${HOME}/n3x`), { recursive: true });
    },
  ],
  [
    /^sudo reboot$/,
    async (host) => {
      folders.delete(host.name);
      await host.reboot();
      await host.answers();
    },
  ],
  [/^sudo systemctl poweroff --force --force$/, (host) => host.crash()],
];

/** A time soon after the backup, which has made the guest write its file to the disk. */
let writtenAt = 0;

/** What the page asks for in words before a command, and what replaces the internet. */
const BEFORE: readonly (readonly [RegExp, Action])[] = [
  [
    /--image debian\/13/,
    async (host) => {
      await copyFile(image, fileOf(host, 'srv/debian.raw'));
      await host.must(['n3xctl', 'image', 'create', 'debian/13', '/srv/debian.raw'], { timeoutMs });
    },
  ],
  [
    /^n3xctl user link /,
    (host) =>
      until('all hosts offer the virtual IP', timeoutMs, async () =>
        (await host.must(['n3xctl', 'whoami', '-o', 'json'])).includes(`"pageUrl": "${WEB_UI}"`),
      ),
  ],
  [
    /^n3xctl vm show /,
    () =>
      until('a replica has the file', timeoutMs, async () => {
        writtenAt ||= Date.now();
        const { replicas } = await n1.ask<VmView>('/v1/vms/deb');
        return (replicas?.newest?.atMs ?? 0) > writtenAt;
      }),
  ],
  [
    /^sudo ls /,
    async (host) => {
      await until('the phone hears of the lost host and the lost writes', timeoutMs, async () =>
        /HostUnreachable of host n2.*WritesLost of vm deb/is.test(await messages()),
      );
      await host.boot();
    },
  ],
];

/** Commands that only look. A reader repeats them until they show what the page does. */
const LOOKS = /^n3xctl (?:cluster status|vm list|vm show)\b|^sudo ls /;
/** The output of these programs is not that of a real host. */
const UNLIKE = /^(?:nix|sudo nixos-rebuild) /;

let token = '';

async function take(t: Test, { host: name, command, shown }: Step): Promise<void> {
  const host = lab.host(name);
  await BEFORE.find(([pattern]) => pattern.test(command))?.[1](host, command);
  const standIn = STAND_INS.find(([pattern]) => pattern.test(command));
  if (standIn !== undefined) return void (await standIn[1](host, command));

  const line = `cd ${folders.get(name) ?? HOME} && ${command.replace('TOKEN', token).replace(/cluster test$/, '$& --without-kvm')}`;
  let last = { code: -1, stdout: '' };
  const attempt = async () => {
    last = await type(host, line, timeoutMs);
    return last.code === 0 && (UNLIKE.test(command) || fits(shown, last.stdout, variablesOf(command)));
  };
  const isAsShown =
    LOOKS.test(command) && shown !== '' ? await until(command, timeoutMs, attempt).catch(() => false) : await attempt();
  t.comment(`${name}$ ${command}\n${last.stdout}`);
  if (last.code !== 0) throw new Error(`${name}$ ${command}: exit ${last.code}: ${last.stdout}`);
  t.ok(isAsShown, `${name}$ ${command}`, { shown, printed: last.stdout });

  const [, folder] = /\bcd (\S+)$/.exec(command) ?? [];
  if (folder !== undefined) folders.set(name, folder);
  if (command === 'n3xctl token create') token = /^\S{40,}$/m.exec(last.stdout)?.[0] ?? '';
}

await t.test('the tutorial works as it is written', { timeout: 4 * timeoutMs }, async (t) => {
  for (const step of stepsOf(read('docs/start/homelab.md'))) await take(t, step);

  const ssh = [
    'ssh',
    '-F',
    'none',
    '-i',
    laptopKey,
    '-o',
    'StrictHostKeyChecking=no',
    '-o',
    'UserKnownHostsFile=/dev/null',
  ];
  const guest = await run([...lab.enter(), ...ssh, 'root@192.168.1.103', 'cat note'], { timeoutMs });
  t.equal(guest.stdout, 'precious\n', 'a laptop on the LAN reaches the VM');
  const page = await run([...lab.enter(), 'curl', '--silent', '--insecure', '--noproxy', '*', WEB_UI]);
  t.match(page.stdout, /<title>n3x/, 'the virtual IP serves the web UI');
  for (const host of lab.hosts)
    t.match(
      await host.must(['ls', '/run/current-system/sw/share/packages']),
      /htop/,
      `${host.name} has the new system`,
    );
  t.same(lab.watch.violations, [], 'the VM never ran twice');
});
