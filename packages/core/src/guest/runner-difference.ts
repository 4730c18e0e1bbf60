/**
 * Whether a guest that has booted one runner can run the system of another. A switch changes nothing outside of the guest, so the
 * runners may differ only in where they find that system (microvm.nix: nixos-modules/microvm/system.nix and store-disk.nix).
 */
import { withoutAgentText } from '../model/follow/switching.ts';

/** The text of each file in a runner, by its path. */
export type RunnerFiles = Readonly<Record<string, string>>;

/** The NixOS system of a runner. */
export interface RunnerSystem {
  readonly system: string;
  /** The image with its closure. Absent if the guest shares the host's store. */
  readonly storeDisk: string | undefined;
}

/** A name in the Nix store. None of its characters means anything to a shell. */
const STORE_NAME = String.raw`[0-9a-z]{32}-[\w+.=-]+`;
const INIT = new RegExp(String.raw`\binit=(/nix/store/${STORE_NAME})/init\b`, 'g');
const STORE_DISK = /\/nix\/store\/[0-9a-z]{32}-microvm-store-disk\.(?:erofs|squashfs)\b/g;
/** The closure for the guest's own Nix. With a read-only store, nothing depends on it. */
const REGISTRATION = new RegExp(String.raw`\bregInfo=/nix/store/${STORE_NAME}/registration\b`, 'g');
const RUN = 'bin/microvm-run';

/** The parts of QEMU's command that have a name for users. A new kernel also changes the initrd, so it comes first. */
const PARTS: readonly (readonly [name: string, pattern: RegExp])[] = [
  ['kernel', /-kernel'? +(\S+)/],
  ['initrd', /-initrd'? +(\S+)/],
  ['QEMU', /(\S+\/bin\/qemu-system-\w+)/],
  ['kernel command line', /-append'? +('[^']*'|"[^"]*")/],
];

function withoutSystem(text = ''): string {
  return text.replace(INIT, 'init=').replace(STORE_DISK, 'store').replace(REGISTRATION, 'regInfo=');
}

/** The system of `next`, or why the guest needs a reboot for it, as a text to follow "because". */
export function systemToSwitchTo(booted: RunnerFiles, next: RunnerFiles): RunnerSystem | string {
  const hypervisor = next['share/microvm/hypervisor']?.trim() ?? 'qemu';
  if (hypervisor !== 'qemu') return withoutAgentText(hypervisor);
  const run = next[RUN] ?? '';
  const system = [...run.matchAll(INIT)].at(-1)?.[1];
  if (system === undefined) return 'its runner names no NixOS system';
  const paths = new Set([RUN, ...Object.keys(booted), ...Object.keys(next)]);
  const other = [...paths].find((path) => withoutSystem(booted[path]) !== withoutSystem(next[path]));
  if (other === undefined) return { system, storeDisk: run.match(STORE_DISK)?.[0] };
  const [before, after] = [booted, next].map((files) => withoutSystem(files[RUN]));
  const part = PARTS.find(([, pattern]) => before?.match(pattern)?.[1] !== after?.match(pattern)?.[1]);
  return part === undefined ? `its machine has changed, in ${other} of its runner` : `its ${part[0]} has changed`;
}
