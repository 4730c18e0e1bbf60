/** n3xd as a service: its unit, which Nix alone evaluates. */
import { spawnSync } from 'node:child_process';
import { chmod, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { RELOADABLE_KEYS } from '@n3x/agent/config/schema';
import t from 'tap';
import { evaluate } from './nixpkgs-lib.ts';

const ROOT = resolve(import.meta.dirname, '..', '..');

function unit(options: string): string {
  const files = evaluate(`(import ${ROOT}/nix/service.nix { ${options} }).files`) as Record<string, string>;
  return files['n3xd.service'] ?? '';
}

t.test('the unit keeps what VMs and their fencing watchdog live from', async (t) => {
  const text = unit('n3x = "/opt/n3x";');
  for (const line of [
    'Type=notify',
    'KillMode=process',
    'OOMPolicy=continue',
    'RuntimeDirectory=n3x',
    'RuntimeDirectoryPreserve=yes',
    'StateDirectory=n3x',
    'ExecStart=/opt/n3x/bin/n3xd --config /etc/n3x/n3xd.toml',
  ]) {
    t.ok(text.split('\n').includes(line), line);
  }
  t.notMatch(text, /Credential|NoNewPrivileges/);
  const apart = unit('n3x = "/opt/n3x"; separateUnits = true; dataDir = "/srv/n3x"; joinTokenFile = "/run/token";');
  t.match(apart, /^NoNewPrivileges=yes$/m);
  t.match(apart, /^RequiresMountsFor=\/srv\/n3x$/m);
  t.match(apart, /^RequiresMountsFor=\/var\/lib\/microvms$/m);
  t.match(apart, /^LoadCredential=join-token:\/run\/token$/m);
  t.notMatch(apart, /CAP_SYS_ADMIN/);
  t.match(
    unit('n3x = "/opt/n3x"; separateUnits = true; blockDevices = true;'),
    /^CapabilityBoundingSet=.*CAP_SYS_ADMIN/m,
  );
  t.notMatch(apart, /StateDirectory=/, 'systemd makes directories in /var/lib only');
  const separateMounts = /^(?:Private(?!Users)|Protect|Inaccessible|Read|Bind|TemporaryFileSystem|Mount)\w+=/m;
  t.notMatch(apart, separateMounts, 'n3xd sees the mounts of its host');
});

/** Largest exposure of a unit whose VMs have units, times 10. docs/concepts/security.md has the figure. */
const EXPOSURE_MAX = 57;

t.test('systemd understands every line of it', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'n3x-unit-'));
  t.teardown(() => rm(directory, { recursive: true, force: true }));
  await mkdir(join(directory, 'bin'));
  for (const program of ['n3xd', 'kill']) {
    await writeFile(join(directory, 'bin', program), '#!/bin/sh\n');
    await chmod(join(directory, 'bin', program), 0o755);
  }
  const path = join(directory, 'n3xd.service');
  const options = `n3x = "${directory}"; coreutils = "${directory}"; joinTokenFile = "/run/token"; environment.A = "50% \\"b\\"";`;
  await writeFile(path, unit(options));
  const { stderr, status } = spawnSync('systemd-analyze', ['verify', '--man=no', path], { encoding: 'utf8' });
  t.equal(status, 0);
  t.notMatch(stderr, /n3xd\.service/);

  await writeFile(path, unit(`${options} separateUnits = true;`));
  const limit = `--threshold=${EXPOSURE_MAX}`;
  const rated = spawnSync('systemd-analyze', ['security', '--offline=yes', limit, path], { encoding: 'utf8' });
  t.equal(rated.status, 0, rated.stdout.slice(-200));
  const manual = await readFile(join(ROOT, 'docs/concepts/security.md'), 'utf8');
  t.match(manual, `exposure as ${(EXPOSURE_MAX / 10).toFixed(1)}.`, 'the manual has the figure');
});

t.test('a restart follows only what a reload cannot apply', async (t) => {
  const settings = evaluate(`
    let settings = import ${ROOT}/nix/settings.nix; in {
      inherit (settings) reloadable;
      rest = settings.needRestart {
        name = "a"; labels.zone = "x"; reserve.memory = "1G"; log.level = "warn"; log.format = "json"; pools = [ { name = "p"; } ];
      };
    }`);
  t.same(settings, {
    reloadable: RELOADABLE_KEYS,
    rest: { name: 'a', log: { format: 'json' }, pools: [{ name: 'p' }] },
  });
});
