/** What a machine needs for pools on LVM or ZFS. LVM comes with its /usr, and ZFS is built for its kernel. */

import { createHash } from 'node:crypto';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { withOutsideNetwork } from '../../../../scripts/reporting/network.ts';
import { CHECKOUT, type Files, unitFiles } from '../../host-root.ts';
import type { Place } from '../../made-of.ts';
import { n3xdUnits } from '../../n3xd-unit.ts';
import { missingForBlockPools } from '../../requirements.ts';
import { must } from '../../run-command.ts';
import { COMMON, commonFile } from '../machine.ts';

/** The types of block pools. */
export type BlockType = 'lvm-thin' | 'zfs';

const SCRIPT = join(import.meta.dirname, 'build-zfs.sh');
const CACHE = join(userInfo().homedir, '.cache/n3x-tests');
const BUILD_MS = 3_600_000;
/** Where a machine has ZFS. */
const ZFS = join(COMMON, 'zfs');
const ZFS_PROGRAMS = ['zfs', 'zpool'];
/** A release of Debian, such as `trixie`, whose LVM replaces the machine's own. */
const LVM_RELEASE = process.env['N3X_LVM_RELEASE'];
/** Where a machine has that LVM. All other commands of LVM and of the thin tools are links to these two. */
const LVM = join(COMMON, 'lvm');
const LVM_PROGRAMS = ['lvm', 'pdata_tools'];
const REPLACE_LVM = LVM_PROGRAMS.map((name) => `mount --bind ${LVM}/${name} /usr/sbin/${name}`).join('; ');

/** The filter is the same as in the manual. The rest spares an emulated machine work, and leaves the activation to n3xd. */
const LVM_SETTINGS = `devices/global_filter = [ "r|^/dev/zvol/.*/n3x_|", "r|^/dev/drbd2[0-9][0-9][0-9]$|", "r|^/dev/n3x-mirrors/|" ]
activation/monitoring = 0
activation/reserved_memory = 0
activation/mlock_filter = [ "/" ]
global/notify_dbus = 0
global/event_activation = 0
`;

/** The shell command that loads the kernel's modules. n3xd may not. */
export const LOAD_MODULES: Readonly<Record<BlockType, string>> = {
  'lvm-thin': `modprobe -a dm-thin-pool dm-snapshot${LVM_RELEASE === undefined ? '' : `; ${REPLACE_LVM}`}`,
  zfs: `modprobe -d ${ZFS} zfs zfs_arc_max=${192 * 2 ** 20}`,
};

/** The storage's part of a lab. */
export interface BlockStorage {
  /** The files of each machine, with the unit that the NixOS module gives n3xd there. */
  readonly files: Files;
  /** Call this once the machines have booted. The programs stay through a power cut. */
  install(place: Place): Promise<void>;
}

/** The directory with ZFS for the kernel of `initrd.sh`. The first caller builds it, and others wait for that. */
async function builtZfs(): Promise<string> {
  const kernels = (await readdir('/boot')).flatMap((name) => /^vmlinuz-(.*cloud.*)/.exec(name)?.[1] ?? []);
  const version = kernels.sort(new Intl.Collator('en', { numeric: true }).compare).at(-1) ?? '';
  const recipe = createHash('sha256').update(await readFile(SCRIPT));
  const directory = join(CACHE, `zfs-${version}-${recipe.digest('hex').slice(0, 12)}`);
  await mkdir(directory, { recursive: true });
  await must(withOutsideNetwork(['flock', '--no-fork', directory, 'sh', SCRIPT, directory, version]), {
    timeoutMs: BUILD_MS,
  });
  return join(directory, 'zfs');
}

async function installZfs(built: string, place: Place): Promise<void> {
  const { outside } = commonFile(place, 'zfs');
  await must(['cp', '-a', built, outside]);
  for (const name of ZFS_PROGRAMS) {
    const script = `#!/bin/sh\nLD_LIBRARY_PATH=${ZFS}/lib/x86_64-linux-gnu exec ${ZFS}/sbin/${name} "$@"\n`;
    await writeFile(join(outside, name), script, { mode: 0o755 });
  }
}

async function installLvm(release: string, place: Place): Promise<void> {
  const directory = join(CACHE, `lvm-${release}`);
  await mkdir(directory, { recursive: true });
  const fetch = ['sh', join(import.meta.dirname, 'fetch-lvm.sh'), directory, release];
  await must(withOutsideNetwork(['flock', '--no-fork', directory, ...fetch]), { timeoutMs: BUILD_MS });
  const { outside } = commonFile(place, 'lvm');
  await must(['cp', '-a', join(directory, 'lvm'), outside]);
  const libraries = `${LVM}/usr/lib/x86_64-linux-gnu`;
  for (const name of LVM_PROGRAMS) {
    const loader = `${libraries}/ld-linux-x86-64.so.2 --library-path ${libraries} --argv0 "$0"`;
    await writeFile(join(outside, name), `#!/bin/sh\nexec ${loader} ${LVM}/usr/sbin/${name} "$@"\n`, { mode: 0o755 });
  }
}

/** Rejects if a Debian package is missing. The first call for ZFS needs a mirror of Debian, and compiles for minutes. */
export async function blockStorage(type: BlockType): Promise<BlockStorage> {
  const missing = missingForBlockPools(type === 'zfs');
  if (missing.length > 0) throw new Error(missing.join('\n'));
  const rules = async (path: string) =>
    (await readFile(path, 'utf8')).replaceAll(/(?:\/usr)?\/lib\/udev\/zvol_id/g, `${ZFS}/lib/udev/zvol_id`);
  const files = {
    ...unitFiles(await n3xdUnits(CHECKOUT, 'blockDevices = true;')),
    'etc/udev/rules.d/12-n3x-pools.rules': await rules(join(CHECKOUT, 'nix/n3x-pools.rules')),
    'etc/lvm/lvm.conf': LVM_SETTINGS,
  };
  if (type === 'lvm-thin')
    return { files, install: (place) => (LVM_RELEASE ? installLvm(LVM_RELEASE, place) : Promise.resolve()) };
  const built = await builtZfs();
  const links = ZFS_PROGRAMS.map((name) => `L /run/current-system/sw/bin/${name} - - - - ${ZFS}/${name}\n`);
  return {
    files: {
      ...files,
      'etc/udev/rules.d/60-zvol.rules': await rules(join(built, 'lib/udev/rules.d/60-zvol.rules')),
      'etc/tmpfiles.d/zfs.conf': `d /etc/zfs\n${links.join('')}`,
    },
    install: (place) => installZfs(built, place),
  };
}
