/**
 * Runs as the only program of the machine in `softdog.test.ts`, and writes its findings into the kernel's log. It lets
 * the kernel reset that machine at its end. Its argument is the signal that the resetter gets before that.
 */
import { execFileSync, spawn } from 'node:child_process';
import { open, readFile, writeFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { bootMs } from '@n3x/agent/base/boot-clock';
import { readProcess } from '@n3x/agent/base/process-identity';
import { FenceDirectory } from '@n3x/agent/drivers/fence/fence-directory';
import { KernelWatchdog } from '@n3x/agent/drivers/fence/kernel-watchdog';
import { hundredths } from '@n3x/agent/drivers/fence/watchdog';
import { NO_DEADLINE_MS } from '@n3x/core/ports/fence';

const LEASE_MS = 5_000;

if (!(await readFile('/proc/cmdline', 'utf8')).includes('n3x.softdog-test'))
  throw new Error('this program resets its machine, so only its test may start it');

const directory = await FenceDirectory.open('/run/n3x', '/run/vms', '/run/units');
const tell = (what: string, found: unknown) => writeFile('/dev/kmsg', `<2>found ${what}: ${found}\n`);
const timer = async () => (await readFile('/sys/class/watchdog/watchdog0/state', 'utf8')).trim();
const sleepUntil = (atMs: number) => sleep(Math.max(0, atMs - bootMs()));

/** Arms only the kernel's watchdog, as a new n3xd would. No fencing watchdog runs. */
async function arm(deadlineMs = bootMs() + LEASE_MS) {
  const watchdog = new KernelWatchdog(directory, 'direct');
  await directory.write('deadline', String(hundredths(deadlineMs)));
  return { watchdog, deadlineMs, problem: await watchdog.armIfPossible(deadlineMs) };
}

await tell('without the module', (await arm()).problem);
for (const name of ['watchdog', 'softdog']) execFileSync('insmod', [`/${name}.ko`]);
{
  await using taken = await open('/dev/watchdog0', 'w');
  await tell('while it is taken', (await arm()).problem);
  await taken.write('V');
}

const { watchdog, problem } = await arm();
await tell('when it is free', `${problem} ${await timer()}`);
await watchdog.armIfPossible(NO_DEADLINE_MS);
await tell('on a single host', await timer());

// A VM that is only listed to be killed, as during its start.
const { pid = 0 } = spawn('sleep', ['1000']);
await directory.listProcess('web', { pid, startTicks: (await readProcess(pid))?.startTicks ?? '' });
await sleepUntil((await arm()).deadlineMs + 6_000);
await tell(
  'after a lease',
  `${/^State:\s*(\w)/m.exec(await readFile(`/proc/${pid}/status`, 'utf8'))?.[1]} ${await timer()}`,
);

process.kill(pid, 'SIGCONT');
const { deadlineMs } = await arm();
await sleepUntil(deadlineMs);
await tell('the deadline', 'has come');
// That is just before the resetter would stop the VM.
await sleepUntil(deadlineMs + 450);
process.kill(-Number((await directory.read('resetter'))?.split(' ')[0]), process.argv[2]);
await sleep(60_000);
