/** n3xd's probe asks a real KVM, and guests boot on the CPUs that n3x chooses from its answer. */
import { askProcessor } from '@n3x/agent/drivers/host/processor';
import { bootStateOn } from '@n3x/core/machine/move/boot-state';
import { LiveCluster } from '@n3x/core/machine/move/test-live';
import { type Processor, START_ARGUMENTS } from '@n3x/core/model/move/live';
import { CPU_FEATURES } from '@n3x/core/model/placement/cpu-names';
import { missingHyperV } from '@n3x/core/model/vm/hyper-v';
import { cpuValue } from '@n3x/core/runner/cpu';
import t, { type Test } from 'tap';
import { BareMachine, machineOf, runnerOf, type Wanted } from './bare-machine.ts';
import { NESTED_QEMU } from './nesting.ts';
import { SLOW_MS } from './shell.ts';

/** Not AVX2: under this nested KVM, Linux finds a wrong size for XSAVE and turns AVX off, although CPUID has it. */
const FLAGS = "echo $(grep -owE 'aes|svm|bmi2|adx' /proc/cpuinfo)";
const timeout = SLOW_MS;
t.setTimeout(4 * timeout);
const bare = await BareMachine.start();
t.teardown(() => bare.lab.destroy());

const own = await askProcessor({ id: 'AuthenticAMD-23-1-2', models: [] }, NESTED_QEMU, async (argv) => {
  const stdout = await bare.host.must([...argv], { timeoutMs: SLOW_MS });
  return { code: 0, signal: null, stdout, stderr: '', timedOut: false };
});
const features = CPU_FEATURES.pack([...CPU_FEATURES.unpack(own.features)].filter((flag) => flag !== 'adx'));

/** Boots a guest that should be able to move to the processor `other`. */
async function boot(t: Test, name: string, wanted: Wanted, other: Processor) {
  const machine = machineOf(name, wanted);
  const { spec } = machine;
  const cluster = new LiveCluster();
  cluster.processor(2, other);
  const value = cpuValue(bootStateOn(cluster.state, { ...cluster.db, spec }, own), spec, own);
  const guest = await bare.boot(name, { ...runnerOf(machine), [START_ARGUMENTS]: `-cpu ${value}` });
  t.teardown(() => bare.remove(name));
  t.notMatch(guest.output, /qemu-system/, 'QEMU has no warning');
  return guest;
}

await t.test('hosts of two types share a model with their common features', { timeout }, async (t) => {
  const guest = await boot(t, 'shared', {}, { ...own, id: 'AuthenticAMD-25-1-1', features });
  t.equal(await guest.ask(FLAGS), 'aes bmi2');
});

await t.test('a guest gets the CPU that its user chose', { timeout }, async (t) => {
  const guest = await boot(t, 'chosen', { spec: { cpu: 'x86-64-v3,-aes,+svm,level=30' } }, own);
  t.equal(await guest.ask(FLAGS), 'svm bmi2');
  t.match(await guest.ask('grep level /proc/cpuinfo'), /: 30$/);
});

await t.test(
  'the machine for Windows has its enlightenments, on what hosts of one type share',
  { timeout },
  async (t) => {
    const guest = await boot(t, 'windows', { boot: { os: 'windows' } }, { ...own, features });
    t.equal(await guest.ask(FLAGS), 'aes svm bmi2');
    t.same(missingHyperV(own), ['hv-tlbflush-ext'], 'that one needs Linux 6.2');
    // Each read of 16 bytes gives the next leaf. EAX of 0x40000004 has what Hyper-V recommends.
    const leaves = `dd if=/dev/cpu/0/cpuid bs=16 skip=${0x40000000 / 16} count=5 status=none`;
    const advice = Number(await guest.ask(`${leaves} | tail -c 16 | od -An -tu4 -N4`));
    t.same([(advice >> 2) & 1, (advice >> 10) & 1], [1, 1], 'hypercalls flush TLBs and send IPIs');
  },
);
