/**
 * What the history's recorder costs by itself, with 100 real processes as VMs. It takes the samples of ten minutes in half a
 * minute, and saves them into files with a month of history. So the rest of n3xd adds no noise.
 */
import { spawn } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { UsageMeter } from '@n3x/agent/drivers/usage/usage-meter';
import { HistoryFiles, vmFile } from '@n3x/agent/observe/history/history-files';
import { Sampler } from '@n3x/agent/observe/history/sampler';
import { assert } from '@n3x/core/base/assert';
import { SAMPLE_MS, SAMPLES_PER_SAVE } from '@n3x/core/history/schedule';
import { givePast, pastArchive, VM_COURSE } from '../web/past-usage.ts';
import type { Figure } from './figure.ts';
import { processesOf, sumOf } from './history.ts';
import { treeCpuMs } from './process-cpu.ts';
import { round } from './statistics.ts';

const VMS = 100;
/** The meter answers with its last sample for half a second. */
const PAUSE_MS = 510;
const SPAN_MS = SAMPLES_PER_SAVE * SAMPLE_MS;

/** MiB in this process's heap and buffers that a collection does not free. */
function keptMib(): number {
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return (heapUsed + arrayBuffers) / 2 ** 20;
}

export async function benchRecorder(): Promise<Figure[]> {
  const directory = await mkdtemp(join(tmpdir(), 'n3x-recorder-'));
  const guests = Array.from({ length: VMS }, () => spawn('sleep', ['600'], { stdio: 'ignore' }));
  const vms = guests.map(({ pid = 0 }, number) => ({ name: `vm${number}`, uid: `u${number}`, pid, runner: undefined }));
  const meter = new UsageMeter(() => vms);
  try {
    const archive = pastArchive(VM_COURSE);
    for (const { uid } of vms) await givePast(directory, vmFile(uid), archive);
    const files = new HistoryFiles(join(directory, 'usage'), { log: (_level, event) => assert(false, event) });
    const sampler = new Sampler({ files, meter, pools: async () => [], vms: () => vms });
    const beforeMib = keptMib();
    const beforeMs = treeCpuMs(process.pid);
    const beginMs = Date.now() - SPAN_MS;
    for (let number = 0; number < SAMPLES_PER_SAVE; number++) {
      await sampler.take(beginMs + number * SAMPLE_MS);
      await sleep(PAUSE_MS);
    }
    assert((await meter.sample()).vms.size === VMS, 'all VMs were measured');
    const [, ...readers] = await processesOf({ pid: process.pid });
    const memory = keptMib() - beforeMib + (await sumOf(readers, 'status', 'RssAnon')) / 1024;
    await files.save();
    const spentMs = [process.pid, ...readers].reduce((sum, pid) => sum + treeCpuMs(pid), -beforeMs);
    return [
      {
        name: 'processor time, with its child processes',
        value: round((100 * spentMs) / SPAN_MS, 2),
        unit: '% of a core',
      },
      { name: 'memory that it keeps just before a save', value: round(memory), unit: 'MiB' },
    ];
  } finally {
    meter.close();
    for (const guest of guests) guest.kill();
    await rm(directory, { recursive: true });
  }
}
