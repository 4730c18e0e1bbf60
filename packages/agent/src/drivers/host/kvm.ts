/**
 * Finds out whether KVM works on this host. `/dev/kvm` can exist and accept guests that then hang. This happens under
 * bad nested virtualisation, where a few instructions run but a kernel does not. So this starts a real kernel and waits
 * for output. Without a kernel or QEMU to try, it trusts the device, since such hosts are rare.
 */

import { dirname, join } from 'node:path';
import { describeError } from '@n3x/core/base/errors';
import { z } from 'zod';
import { writeFileAtomically } from '../../base/atomic-file.ts';
import { access, constants, lstat, mkdir, readdir, readFile } from '../../base/disk.ts';
import { type Exec, exec } from '../../base/exec.ts';
import { unlessMissing } from '../../base/files.ts';
import { isGuarded, isOwnFile } from '../../base/guarded-files.ts';
import { readBootId } from '../../base/process-identity.ts';

/** Whether this host can run guests with KVM, and why. */
export interface KvmResult {
  readonly works: boolean;
  /** One line for users. */
  readonly reason: string;
  /** Set if the device is there but ran no guest. A busy host looks like that too. */
  readonly isDoubtful?: true;
  /** Set if no QEMU was found for the test. The runner of a VM may bring one later. */
  readonly lacksQemu?: true;
}

/** The result of one test. `lasting` means that it holds until the next boot of the machine. */
interface KvmTestResult extends KvmResult {
  readonly lasting: boolean;
}

export interface KvmProbeOptions {
  /** File that keeps a success until the host reboots. */
  readonly cacheFile?: string;
  readonly exec?: Exec;
  readonly device?: string;
  /** Kernel image to boot. Default: the host's own. */
  readonly kernel?: string;
  /** Directory of the host's microVMs. Their runners include a QEMU, which need not be on PATH. */
  readonly stateDir?: string;
  /** How long the kernel may take for its first output, in ms. */
  readonly patienceMs?: number;
  /** Ends the test. */
  readonly signal?: AbortSignal;
}

/**
 * Default time limit in ms for the test kernel's first output. A working kernel prints its first line within a fraction
 * of a second. A busy machine takes longer.
 */
export const KVM_PROBE_TIMEOUT_MS = 8000;
/** Exit code of `timeout` when there is no such program. */
const NOT_FOUND = 127;
/** The first output of a Linux kernel. */
const KERNEL_BANNER = 'Linux version';

const cacheSchema = z.object({ bootId: z.string(), works: z.literal(true), reason: z.string() });

/** Tries KVM, unless the cache has a success of this boot. `N3X_KVM=yes|no` in the environment overrides it. */
export async function probeKvm(options: KvmProbeOptions = {}): Promise<KvmResult> {
  const override = process.env['N3X_KVM'];
  if (override === 'yes' || override === 'no') return { works: override === 'yes', reason: `N3X_KVM=${override}` };
  const bootId = await readBootId();
  const cached = options.cacheFile === undefined ? undefined : await readCache(options.cacheFile, bootId);
  if (cached !== undefined) return cached;
  const { lasting, ...result } = await tryGuest(options);
  if (lasting && options.cacheFile !== undefined) {
    try {
      await mkdir(dirname(options.cacheFile), { recursive: true });
      await writeFileAtomically(options.cacheFile, `${JSON.stringify({ bootId, ...result })}\n`, 0o644);
    } catch (error) {
      // A full disk must not cost the host its KVM.
      return { works: true, reason: `${result.reason}; the next start tests again: ${describeError(error)}` };
    }
  }
  return result;
}

/** Boots a kernel with KVM, and ends it at its first output. */
async function tryGuest(options: KvmProbeOptions): Promise<KvmTestResult> {
  const device = options.device ?? '/dev/kvm';
  try {
    await access(device, constants.R_OK | constants.W_OK);
  } catch {
    return { works: false, lasting: false, reason: `${device} is missing, or n3xd may not open it` };
  }
  const assumeWorks = (why: string): KvmTestResult => ({
    works: true,
    lasting: false,
    reason: `${device} exists; not tested: ${why}`,
  });
  const kernel = options.kernel ?? (await findKernel());
  if (kernel === undefined) return assumeWorks('no kernel image found');
  const abort = new AbortController();
  let printed = '';
  const patienceMs = options.patienceMs ?? KVM_PROBE_TIMEOUT_MS;
  // A guest that hangs must also end when n3xd is killed meanwhile.
  const timeoutPrefix = ['timeout', '--signal=KILL', String((2 * patienceMs) / 1000)] as const;
  const start = (qemu: string) =>
    (options.exec ?? exec)([...timeoutPrefix, ...qemuCommand(qemu, kernel)], {
      timeoutMs: patienceMs,
      signal: AbortSignal.any([abort.signal, options.signal ?? abort.signal]),
      onOutput: (chunk, stream) => {
        if (stream === 'stdout') printed += Buffer.from(chunk).toString('latin1');
        if (printed.includes(KERNEL_BANNER)) abort.abort();
      },
    });
  let result = await start(QEMU);
  if (result.code === NOT_FOUND) {
    const other = options.stateDir === undefined ? undefined : await findRunnersQemu(options.stateDir);
    if (other !== undefined) result = await start(other);
  }
  if (printed.includes(KERNEL_BANNER)) return { works: true, lasting: true, reason: 'a guest ran' };
  if (result.code === NOT_FOUND) return { ...assumeWorks('no QEMU found'), lacksQemu: true };
  if (result.spawnError !== undefined) return assumeWorks(`no way to start QEMU (${result.spawnError})`);
  if (result.timedOut) return { works: false, lasting: false, isDoubtful: true, reason: `a guest on ${device} hangs` };
  // Perhaps another program uses the processor's extensions, or memory is short. Try again next time.
  return {
    works: false,
    lasting: false,
    isDoubtful: true,
    reason: `QEMU refuses: ${result.stderr.trim().split('\n').at(-1) ?? ''}`,
  };
}

const IS_ARM = process.arch === 'arm64';
const QEMU = IS_ARM ? 'qemu-system-aarch64' : 'qemu-system-x86_64';
/** The same CPU as in the runners of microvm.nix. With SGX, newer versions of QEMU abort. */
const X86_CPU = 'host,+x2apic,-sgx';

function qemuCommand(qemu: string, kernel: string): [string, ...string[]] {
  const console = IS_ARM ? 'console=ttyAMA0 earlycon' : 'console=ttyS0 earlyprintk=ttyS0';
  return [
    qemu,
    ...['-M', IS_ARM ? 'virt,accel=kvm' : 'microvm,accel=kvm', '-cpu', IS_ARM ? 'host' : X86_CPU, '-m', '128'],
    '-nodefaults',
    '-no-user-config',
    '-display',
    'none',
    '-no-reboot',
    '-serial',
    'stdio',
    ...['-kernel', kernel, '-append', `${console} panic=-1`],
  ];
}

/**
 * Returns the text of a VM's start script. It is empty if the VMs' user could have chosen the script, because root runs
 * the QEMU that it names.
 */
async function trustedScript(directory: string): Promise<string> {
  const current = join(directory, 'current');
  const isTrusted = isGuarded(await lstat(directory)) && isOwnFile(await lstat(current));
  return isTrusted ? await readFile(join(current, 'bin/microvm-run'), 'utf8') : '';
}

/** The QEMU that a runner of this host starts, by its path in the Nix store. */
async function findRunnersQemu(stateDir: string): Promise<string | undefined> {
  for (const name of await readdir(stateDir).catch(() => [])) {
    const script = await trustedScript(join(stateDir, name)).catch(() => '');
    const found = /\/nix\/store\/[^\s'"/]+\/bin\/qemu-system-\w+/.exec(script)?.[0];
    if (found?.endsWith(QEMU) === true) return found;
  }
  return undefined;
}

/** The newest kernel in /boot with a name as on Debian, or the booted one of NixOS. */
async function findKernel(): Promise<string | undefined> {
  const images = (await unlessMissing(readdir('/boot'))) ?? [];
  const newest = images
    .filter((name) => name.startsWith('vmlinuz-'))
    .sort((a, b) => a.localeCompare(b, 'en', { numeric: true }))
    .at(-1);
  const candidates = [...(newest === undefined ? [] : [join('/boot', newest)]), '/run/booted-system/kernel'];
  for (const path of candidates) {
    const readable = await access(path, constants.R_OK).then(
      () => true,
      () => false,
    );
    if (readable) return path;
  }
  return undefined;
}

async function readCache(path: string, bootId: string): Promise<KvmResult | undefined> {
  try {
    const cached = cacheSchema.parse(JSON.parse(await readFile(path, 'utf8')));
    return cached.bootId === bootId ? { works: cached.works, reason: cached.reason } : undefined;
  } catch {
    // The cache is missing or unusable, so try again.
    return undefined;
  }
}
