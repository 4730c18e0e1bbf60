/** From a spec and the facts of hosts to QEMU's `-cpu`, and to the plan of a move. */

import t from 'tap';
import { crc32 } from '../base/crc32.ts';
import { cpuBlocker, reportedBootState } from '../host/vm/guest-cpu.ts';
import { bootStateOn } from '../machine/move/boot-state.ts';
import { liveObstacle } from '../machine/move/obstacles.ts';
import { LiveCluster } from '../machine/move/test-live.ts';
import { sampleFacts } from '../machine/sample.ts';
import { vmWarnings } from '../machine/warning/warnings.ts';
import { EMULATED, type Processor } from '../model/move/live.ts';
import { CPU_FEATURES, CPU_MODELS, ENLIGHTENMENTS, namesIn } from '../model/placement/cpu-names.ts';
import { processorFields } from '../model/placement/cpu-text.ts';
import { type Vm, vmSpecSchema } from '../model/vm/vm.ts';
import { relocate } from '../scheduler/relocation.ts';
import { cpuValue } from './cpu.ts';

const BASIC = 'hv-relaxed,hv-vapic,hv-spinlocks=0x1fff,hv-time,hv-vpindex,hv-synic,hv-stimer';
const V2 = 'popcnt sse4.1 sse4.2 ssse3';

function intel(features: string, type = 190, models: string[] = []): Processor {
  return {
    id: `GenuineIntel-6-${type}`,
    models,
    features: CPU_FEATURES.pack(namesIn(features)),
    allModels: CPU_MODELS.pack(['qemu64-v1', 'Nehalem', 'Nehalem-v1', ...models]),
    hyperV: ENLIGHTENMENTS.pack(ENLIGHTENMENTS.names),
  };
}

/** The VM `db` has booted on n1, which has the processor `own`. */
function scene(own: Processor, second = own, third = own) {
  const lab = new LiveCluster();
  for (const [at, processor] of [own, second, third].entries()) lab.processor(at + 1, processor);
  lab.status({ bootState: bootStateOn(lab.state, lab.db, own) });
  return {
    lab,
    value: (vm = lab.db, here = own) => cpuValue(bootStateOn(lab.state, vm, own), vm.spec, here),
    obstacle: () => liveObstacle(lab.state, lab.db, lab.state.host(2)),
    choose: (cpu: string): string => {
      const result = lab.apply({ type: 'vmUpdate', name: 'db', spec: { ...lab.db.spec, cpu }, rebuild: false });
      return result.ok ? '' : result.error.message;
    },
    windows: (hardware: 1 | 2, cpu?: string): Vm => ({
      ...lab.db,
      hardware,
      spec: vmSpecSchema.parse({ source: { kind: 'inline', interfaces: [], boot: { os: 'windows' } }, cpu }),
    }),
  };
}

t.test('stored sets are short, and keep their meaning', async (t) => {
  const all = [...CPU_FEATURES.names, 'cet-ss'];
  t.same([...CPU_FEATURES.unpack(CPU_FEATURES.pack(all.toReversed()))], all);
  t.ok(CPU_FEATURES.pack(all).length < 100);
  const text = [CPU_FEATURES, CPU_MODELS, ENLIGHTENMENTS].map(({ names }) => names.join()).join(';');
  t.equal(crc32(new TextEncoder().encode(text)), 2145091557, 'no dictionary may change');
});

t.test('hosts of one type share what they all have', async (t) => {
  t.equal(scene(intel('avx2 pcid')).value(), undefined, "equal hosts keep the runner's CPU");
  const { value, obstacle } = scene(intel('avx2 pcid vmx vmx-ept'), intel('avx2'));
  t.equal(value(), 'host,+x2apic,-sgx,-pcid,-vmx');
  t.equal(obstacle(), undefined);
  t.equal(
    scene(intel('avx2 gds-no'), intel('avx2')).value(),
    'qemu64-v1,+avx2',
    "the guest's QEMU may not know a name",
  );
});

t.test('no guest loses AVX2, and the plans know the price', async (t) => {
  const { lab, value, obstacle } = scene(intel('avx2 pcid'), intel('pcid'));
  t.equal(value(), undefined);
  t.match(obstacle(), 'the CPU flag avx2, which n2 lacks');
  t.has(relocate(lab.state, lab.db, 'drain'), { host: { name: 'n3' } });
  t.notOk(lab.migrate({ way: 'live' }).ok);
  const noPcid = scene(
    intel('avx2 vmx', 190, ['IvyBridge-v2']),
    intel('avx2 pcid vmx', 60, ['Haswell-v4', 'IvyBridge-v2']),
  );
  t.equal(noPcid.value(), 'IvyBridge-v2,+avx2');
  t.equal(noPcid.obstacle(), undefined);
});

t.test('the plans also compare guests of an older build, and hosts without QEMU', async (t) => {
  const bare = (flags: string) => ({
    id: 'GenuineIntel-6-190',
    models: [],
    kernelFlags: CPU_FEATURES.pack(namesIn(flags)),
  });
  for (const own of [intel('aes avx2 arat'), bare('aes avx2')]) {
    const { lab, obstacle } = scene(own, bare('aes'));
    lab.status({ bootState: reportedBootState({ state: lab.state, hostId: 1 }, { processor: own.id }) });
    t.match(obstacle(), 'the CPU flag avx2, which n2 lacks');
  }
});

t.test('the plans know that a vsock device needs one on the new host', async (t) => {
  const processor = intel('avx2');
  const { lab, obstacle } = scene(processor);
  lab.status({ bootState: { processor: processor.id, vsock: true } });
  t.equal(obstacle(), undefined);
  const host = lab.state.host(2);
  t.match(
    host && liveObstacle(lab.state, lab.db, { ...host, facts: sampleFacts({ processor, vsock: false }) }),
    'vhost-vsock',
  );
});

t.test('a chosen CPU restarts the guest, and limits its hosts', async (t) => {
  const { lab, value, choose } = scene(intel(`${V2} aes vmx vmx-ept`), intel('popcnt'));
  t.equal(choose('x86-64-v2-AES,+vmx,-sse4_2,-cet-ss,level=30'), '');
  t.equal(value(), 'qemu64-v1,+aes,+popcnt,+sse4.1,+ssse3,+vmx,+vmx-ept,-sse4.2,level=30');
  t.same([lab.db.restarts, lab.db.revision?.state], [1, 'pending']);
  t.match(cpuBlocker({ state: lab.state, hostId: 2 }, lab.db), { reason: 'CpuMissing' });
  t.match(lab.migrate({ way: 'cold' }), { ok: false, error: { message: 'lacks the CPU flags' } });
  t.equal(choose('Nehalem,hv_synic'), '');
  t.equal(value(), 'Nehalem-v1,hv-vpindex,hv-synic');
});

t.test('a CPU that cannot work is refused, and changes nothing', async (t) => {
  const { lab, choose } = scene(intel(V2), intel(`${V2} pcid`));
  const before = lab.db;
  t.match(choose('host,-pcdi'), 'no host has a CPU flag pcdi: did you mean pcid?');
  t.match(choose('Nehalm'), 'did you mean Nehalem?');
  t.match(choose('host,+avx512f'), /no host can give it .* n1 lacks the CPU flag avx512f/);
  t.match(choose('EPYC'), 'lacks the CPU model EPYC');
  t.match(choose('host,+pcid'), 'fit its host: n1 lacks the CPU flag pcid');
  t.match(choose('+pcid'), 'begins with a model');
  t.match(choose('host,level=*'), 'cannot have "level=*"');
  t.match(choose('host,+hv-stimer,-hv-time'), 'both +hv-stimer and -hv-time');
  t.equal(lab.db, before);
});

t.test('Windows gets more enlightenments from revision 2 on', async (t) => {
  const { value, windows } = scene(intel('vmx cet-ss cet-ibt'));
  const more = 'hv-ipi,hv-runtime,hv-tlbflush,hv-tlbflush-ext,hv-frequencies,hv-stimer-direct,hv-xmm-input';
  t.equal(value(windows(1)), undefined);
  t.equal(value(windows(1, 'host')), `host,${BASIC}`);
  t.equal(value(windows(2)), `host,-cet-ibt,-cet-ss,${BASIC},${more},hv-evmcs`);
  t.equal(value(windows(2), intel('vmx pcid')), `host,-pcid,${BASIC},${more},hv-evmcs`, 'a receiver repeats it');
  t.equal(value(windows(2, 'host,-vmx,+cet-ss,+cet-ibt')), `host,-vmx,${BASIC},${more}`);
  t.notMatch(value(windows(2, 'host,-hv-synic')), /synic|stimer/);
  const older = { ...intel('vmx'), hyperV: ENLIGHTENMENTS.pack(['hv-runtime']) };
  t.equal(scene(intel('vmx'), older).value(windows(2)), `host,${BASIC},hv-runtime`);
  t.match(processorFields(older)[0]?.[1], 'Windows runs without hv-ipi, hv-tlbflush');
  t.equal(scene({ ...intel('avx2'), id: EMULATED }).value(windows(2, 'host')), 'max');
});

t.test('no guest is emulated in silence', async (t) => {
  const { lab } = scene(intel('avx2'));
  const blocker = (holdsStarts: boolean) =>
    cpuBlocker({ state: lab.state, hostId: 1, facts: sampleFacts({ doubt: { message: 'KVM', holdsStarts } }) }, lab.db);
  t.same([blocker(true)?.reason, blocker(false)], ['WaitsForProbe', undefined]);
  const isWarned = () => vmWarnings(lab.state, lab.db, 0).some(({ code }) => code === 'VmEmulated');
  t.notOk(isWarned());
  lab.status({ emulated: true });
  t.ok(isWarned());
});
