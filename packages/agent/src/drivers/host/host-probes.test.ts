import { sampleFacts } from '@n3x/core/machine/sample';
import { hostFactsSchema } from '@n3x/core/model/host/host';
import { cpuProblem } from '@n3x/core/model/placement/cpu-choice';
import t, { type Test } from 'tap';
import { type Exec, exec, type RunResult } from '../../base/exec.ts';
import { eventually } from '../vm/test-host.ts';
import { HostProbes } from './host-probes.ts';

const SILENCE: RunResult = { code: null, signal: 'SIGKILL', stdout: '', stderr: '', timedOut: true };

t.setTimeout(300_000);
delete process.env['N3X_KVM'];

/** Programs with one of the `silent` arguments time out. The others are real, with the emulator in place of KVM. */
async function busyHost(t: Test, silent: Set<string>, missing = new Set<string>()) {
  const run: Exec = async ([program, ...rest], options) => {
    if (rest.some((word) => silent.has(word))) return SILENCE;
    if (rest.some((word) => missing.has(word))) return { ...SILENCE, code: 127, signal: null, timedOut: false };
    if (!rest.includes('-kernel'))
      return await exec([program, ...rest.map((word) => (word === 'kvm' ? 'tcg' : word))], options);
    options.onOutput?.(Buffer.from('Linux version'), 'stdout');
    return { ...SILENCE, timedOut: false };
  };
  const warned: string[] = [];
  const probes = await HostProbes.create({
    kvm: { device: '/dev/null', kernel: '/kernel', exec: run },
    nix: { binary: 'nix', extraConfig: 'extra-platforms = aarch64-linux' },
    journal: { log: (level, event) => void (level === 'warn' && warned.push(event)), fatal: () => undefined },
    exec: run,
  });
  const read = () => hostFactsSchema.parse(probes.addTo(sampleFacts({ features: [] })));
  const host = { probes, warned, facts: read() };
  const end = new AbortController();
  t.teardown(() => end.abort());
  probes.watch(end.signal, () => {
    host.facts = read();
  });
  return host;
}

t.test('VMs wait for KVM a few times, and it is found later too', async (t) => {
  const silent = new Set(['-kernel']);
  const host = await busyHost(t, silent);
  t.match(host.facts, { doubt: { message: /^KVM .* hangs/, holdsStarts: true }, processor: { id: 'emulated' } });
  await eventually(async () => host.facts.doubt?.holdsStarts === false);
  t.same(host.warned, ['daemon.kvm', 'daemon.probeFailed']);
  silent.clear();
  await eventually(async () => host.facts.doubt === undefined);
  t.ok(host.probes.kvm && host.facts.features.includes('kvm'));
  t.not(host.facts.processor?.id, 'emulated');
});

t.test('KVM is tested once there is a QEMU to test it with', async (t) => {
  const silent = new Set<string>();
  const host = await busyHost(t, silent, new Set(['-kernel']));
  t.ok(host.probes.kvm);
  silent.add('-kernel');
  await eventually(async () => host.facts.doubt !== undefined);
  t.notOk(host.probes.kvm);
});

t.test('no other probe takes silence for an answer', async (t) => {
  const silent = new Set(['-machine', 'kvm', 'show-config', '--json']);
  const host = await busyHost(t, silent);
  t.match(host.facts.doubt?.message, /machine types, and Nix .* and lsblk/);
  silent.delete('-machine');
  await eventually(async () => host.facts.qemu !== undefined);
  t.match(host.facts.doubt?.message, 'does not describe the processor');
  silent.clear();
  await eventually(async () => host.facts.doubt === undefined);
  const { features, hardware, processor } = host.facts;
  t.ok(host.probes.qemu && hardware && features.length === 2);
  t.same(
    ['Nehalem', 'x86-64-v3', 'Icelake-Server'].map((cpu) => cpuProblem(processor, cpu)?.lacks),
    [undefined, undefined, 'the CPU model Icelake-Server'],
  );
});
