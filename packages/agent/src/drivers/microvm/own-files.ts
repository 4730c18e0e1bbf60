/** Recognises the files that n3x or a runner creates in a VM's directory, as opposed to a user's data. */
import { isTemporaryOf } from '../../base/atomic-file.ts';
import type { TreeEntry } from '../../base/tree.ts';

/** Patterns for the paths of these files, relative to the VM's directory. */
const FILES = [
  /^(?:n3x|n3x-host|addresses|built|cdroms|guest|guest-switch|killed|live|places|taps)\.json$/,
  /^(?:flake|switch|lease-lost|n3x-only|n3x\.args|devices\.cfg|programs\.env|runner\.nix)$/,
  /^n3x-(?:run|keeper\.pl|terminal\.pl|changes|served\.lost)$/,
  /^n3x-changes\.tmp$/,
  /^\.n3x-(?:paused|frozen|copying|pool-full)$/,
  /^\.export-[0-9a-f-]{36}$/,
  /^(?:console|build|supervisord|virtiofsd|virtiofsd-\d+)\.log(?:\.\d+)?$/,
  /^(?:definition|template)\/(?:.+\.nix|flake\.lock|n3x-settings)$/,
  /^\.unpacked\/.+$/,
  /^current\/moved-by-n3x$/,
  /^seed\/(?:meta-data|user-data|vendor-data|network-config)$/,
  // From the runner of examples/tiny-guest.
  /^(?:initrd\.cpio|\.kvm|\.initrd\.\d+\/.+)$/,
];
/** The names of links. `new` comes from microvm.deploy, and `toplevel` from microvm.vms. */
const LINKS =
  /^(?:current|booted|old|new|toplevel|source|switched-\d+|switch-froze|n3x-secrets|cdrom\d+\.iso|\.build\/.+)$/;
/** The target of a link to a volume: its image in a pool, or the device of a mirror. */
const VOLUME_TARGET = /\/\.?v\d+-\d+(?:@[0-9a-f]{8})?(?:\.copy)?\/volume\.img$|^\/dev\/(?:drbd|rbd)/;
const PID_FILE = /^(?:[^/]+\.)?pid$/;
const PID_BYTES_MAX = 32;

/** Whether n3x or a runner made a file. `path` is relative to the VM's directory. */
export async function isVmFile(path: string, file: TreeEntry): Promise<boolean> {
  const { stats } = file;
  // The kind `file` covers links, sockets and pipes too.
  if (stats === undefined || file.kind !== 'file') return false;
  if (stats.isSocket() || stats.isFIFO()) return true;
  const isListed = (one: string) => FILES.some((pattern) => pattern.test(one));
  if (isListed(path) || isTemporaryOf(path, isListed)) return true;
  if (stats.isSymbolicLink()) return LINKS.test(path) || VOLUME_TARGET.test((await file.target()) ?? '');
  return PID_FILE.test(path) && stats.size <= PID_BYTES_MAX;
}
