import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import t from 'tap';
import { compareSystems } from './differences.ts';
import { TestNixos } from './test-nixos.ts';

/** Texts of files below /etc. `-> x` is a link. */
type Files = Readonly<Record<string, string>>;

async function changes(before: Files, after: Files): Promise<readonly string[]> {
  await using host = await TestNixos.create();
  for (const [system, files] of Object.entries({ old: before, new: after })) {
    for (const [name, text] of Object.entries(files)) {
      const path = join(host.path(system), 'etc', name);
      await mkdir(dirname(path), { recursive: true });
      await (text.startsWith('-> ') ? symlink(text.slice(3), path) : writeFile(path, text));
    }
  }
  return (await compareSystems(host.path('old'), host.path('new'), { before: [], after: [] })).units;
}

const U = 'systemd/system';

t.test('drop-ins count, also of instances and of whole types', async (t) => {
  const same = { [`${U}/systemd-networkd.service`]: 'a', [`${U}/microvm@.service`]: 'a', [`${U}/dbus.service`]: 'a' };
  const before = {
    [`${U}/systemd-networkd.service.d/overrides.conf`]: '1',
    [`${U}/microvm@a.service.d/overrides.conf`]: '1',
  };
  const after = {
    [`${U}/systemd-networkd.service.d/overrides.conf`]: '2',
    [`${U}/microvm@b.service.d/overrides.conf`]: '1',
    [`${U}/dbus.service.d/overrides.conf`]: '1',
    [`${U}/service.d/limits.conf`]: '1',
  };
  t.same(await changes({ ...same, ...before }, { ...same, ...after }), [
    ...['dbus.service', 'every service is new', 'microvm@a.service is removed', 'microvm@b.service is new'],
    'systemd-networkd.service',
  ]);
  t.same(await changes({ ...same, ...before }, { ...same, ...before }), []);
});

t.test('file systems and the settings of systemd come first', async (t) => {
  const before = '# generated\n/dev/a / ext4 defaults 0 1\n/dev/b /old ext4 defaults\n/dev/c /srv ext4 rw\n';
  const after =
    '# made\n/dev/a  / ext4 defaults 0 1\n/dev/d /mnt/data ext4 defaults\n/dev/c /srv ext4 ro\n/dev/e none swap defaults\n';
  t.same(
    await changes(
      { fstab: before, 'systemd/system.conf': '1' },
      { fstab: after, 'systemd/system.conf': '2', [`${U}/a.service`]: 'a' },
    ),
    [
      ...['mount /mnt/data is new', 'mount /old is removed', 'mount /srv', 'swap /dev/e is new'],
      ...['systemd itself (system.conf)', 'a.service is new'],
    ],
  );
});

t.test('masks, dependencies, other types and the units of users count, and a broken link hides nothing', async (t) => {
  const same = { [`${U}/a-broken.service`]: '-> /nowhere', [`${U}/idle.service`]: 'a' };
  const before = {
    [`${U}/sshd.service`]: 'a',
    [`${U}/sshd.service.d/overrides.conf`]: 'a',
    [`${U}/system.slice`]: '1',
  };
  const after = {
    [`${U}/sshd.service`]: '-> /dev/null',
    [`${U}/system.slice`]: '2',
    'systemd/user/mine.service': 'a',
    [`${U}/multi-user.target.wants/idle.service`]: '-> ../idle.service',
  };
  t.same(await changes({ ...same, ...before }, { ...same, ...after }), [
    ...['idle.service', 'sshd.service is removed', 'system.slice', 'mine.service of users is new'],
  ]);
});
