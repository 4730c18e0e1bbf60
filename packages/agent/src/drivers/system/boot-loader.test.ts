import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { exec } from '../../base/exec.ts';
import { findBootLoader } from './boot-loader.ts';
import { TestNixos } from './test-nixos.ts';

/** As NixOS writes it: the default, then a menu for each profile. */
function grubMenu(host: TestNixos): string {
  const entry = (title: string, name: string): string => `menuentry "${title}" {
search --set=drive1 --fs-uuid 0
  linux ($drive1)/kernel systemConfig=${host.path(name)} init=${host.path(name)}/init loglevel=4
  initrd ($drive1)/initrd
}
`;
  return `if [ "\${next_entry}" ]; then
  set default="\${next_entry}"
else
  set default=0
fi
${entry('NixOS - Default', 'old')}
submenu "NixOS - All configurations" {
${entry('NixOS - Configuration 3 (2026-12-24 - 26.11)', 'old')}
}
submenu "NixOS - Profile 'n3xtrial'" {
${entry('NixOS - Configuration 1 (2026-12-24 - 26.11)', 'new')}
}
`;
}

t.test('GRUB starts an entry of a submenu once', async (t) => {
  await using host = await TestNixos.create();
  const { places } = host;
  t.type(await findBootLoader({ places, exec }, host.path('old')), 'string', 'there is no boot loader');
  await mkdir(join(places.boot, 'grub'), { recursive: true });
  await host.write('boot/grub/grub.cfg', grubMenu(host));
  t.type(await findBootLoader({ places, exec }, host.path('new')), 'string', 'it is not the default');
  const loader = await findBootLoader({ places, exec }, host.path('old'));
  // The directory of the tests may be on any file system.
  if (typeof loader === 'string') {
    t.match(loader, /GRUB cannot write to the disk/);
    return;
  }
  t.equal(loader.name, 'GRUB');
  for (const [changed, problem] of [
    [grubMenu(host).replace('default=0', 'default=saved'), /default is saved/],
    [`set superusers="root"\n${grubMenu(host)}`, /asks for a password/],
  ] as const) {
    await host.write('boot/grub/grub.cfg', changed);
    t.match(await findBootLoader({ places, exec }, host.path('old')), problem);
  }
  await host.write('boot/grub/grub.cfg', grubMenu(host));
  await loader.startOnce(host.path('new'));
  const entry = "NixOS - Profile 'n3xtrial'>NixOS - Configuration 1 (2026-12-24 - 26.11)";
  t.same(await host.calls(), [`grub-reboot ${entry}`]);
  await t.rejects(loader.startOnce(host.path('other')), /no entry/);
});
