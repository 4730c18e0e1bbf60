/** Chooses the operations of a workload's ordinary clients. */
import { type VmSpec, type VmSpecInput, vmSpecSchema } from '@n3x/core/model/vm/vm';
import type { Operation, OperationSource } from './operation.ts';

const VM_COUNT = 6;
const TOKEN_COUNT = 3;
/** An expiry time that no run reaches, in ms since 1970. */
const FAR_FUTURE_MS = 4_000_000_000_000;

function specOf(vcpu: number): VmSpec {
  return vmSpecSchema.parse({ source: { kind: 'inline' }, vcpu, memoryMib: 64 });
}

/** Two specs, so that creating an existing VM is sometimes a conflict. */
export const SPECS = [specOf(1), specOf(2)] as const;

/** Specs by VM number, with placement rules and priorities. Three hosts hardly have the capacity for all of them. */
const PLACEMENT_RULES: readonly Partial<VmSpecInput>[] = [
  { vcpu: 6, labels: { app: 'a' }, placement: { apart: ['app=b'] } },
  { vcpu: 6, labels: { app: 'a' }, placement: { apart: ['app=a'], strategy: 'least-available' }, priority: 3 },
  { vcpu: 2, placement: { near: ['app=a'] } },
  { vcpu: 14, priority: 5 },
  { vcpu: 9, labels: { app: 'b' }, placement: { limits: [{ label: 'app=b', per: 'host', max: 1 }] } },
  { vcpu: 8, labels: { app: 'b' }, priority: -1, placement: { strategy: 'round-robin' } },
];

/**
 * Returns the spec of a VM with placement rules, with `extraVcpu` extra vCPUs. The same arguments give the same spec.
 */
export function ruledSpec(name: string, extraVcpu: number): VmSpec {
  const rules = PLACEMENT_RULES[Number(name.slice('vm-'.length)) % PLACEMENT_RULES.length];
  const spec = vmSpecSchema.parse({ source: { kind: 'inline' }, memoryMib: 64, ...rules });
  return { ...spec, vcpu: spec.vcpu + extraVcpu };
}

/** VMs that must be near each other, if they exist. */
export const NEAR_EACH_OTHER: Partial<VmSpecInput> = { labels: { pair: 'yes' }, placement: { near: ['pair=yes'] } };

/** A window for counting restarts that is longer than any run. */
const WINDOW = { windowSeconds: 86_400 };
/** Restart policies by VM number. */
const RESTART_POLICIES: readonly Partial<VmSpecInput>[] = [
  { restart: { policy: 'never' } },
  { restart: { policy: 'on-failure', maxRestarts: 2, ...WINDOW } },
  { restart: { maxRestarts: 1, ...WINDOW } },
  { restart: { maxRestarts: 3, unhealthySeconds: 2, ...WINDOW } },
  { restart: { policy: 'on-failure', unhealthySeconds: 5, maxRestarts: 1, ...WINDOW } },
  {},
];

/** The spec of a VM with a restart policy. The same name and vcpu give the same spec. */
function restartPolicySpec(name: string, vcpu: number): VmSpec {
  const policy = RESTART_POLICIES[Number(name.slice('vm-'.length)) % RESTART_POLICIES.length];
  return vmSpecSchema.parse({ source: { kind: 'inline' }, memoryMib: 64, vcpu, ...policy });
}

/**
 * Returns a write to a VM with a restart policy. It mostly creates VMs and leaves them alone, so that their guests can
 * exit by themselves.
 */
export function restartPolicyWrite(source: OperationSource): Operation {
  const { random, sequence } = source;
  const name = chooseVm(source);
  const object = `vm/${name}`;
  const roll = random.below(20);
  if (roll < 11) {
    const spec = restartPolicySpec(name, 1);
    return { type: 'write', object, command: { type: 'vmCreate', name, uid: `u${sequence}`, spec, power: 'running' } };
  }
  if (roll < 16) {
    const power = random.below(4) === 0 ? 'stopped' : 'running';
    if (power === 'stopped' && roll < 13)
      return { type: 'write', object, command: { type: 'vmSetPower', name, power, force: true } };
    return { type: 'write', object, command: { type: 'vmSetPower', name, power } };
  }
  if (roll < 17) return { type: 'write', object, command: { type: 'vmRestart', name, force: true } };
  if (roll < 19) return { type: 'write', object, command: { type: 'vmRestart', name } };
  return { type: 'write', object, command: { type: 'vmDelete', name } };
}

/** VMs so large that only one fits on a host. The scheduler or users place them. */
export const LARGE = specOf(10);
export const LARGE_BY_HAND: VmSpec = { ...LARGE, placement: { ...LARGE.placement, strategy: 'manual' } };

/** Like `SPECS`, with a volume each. */
const WITH_VOLUMES = [1, 2].map((vcpu) =>
  vmSpecSchema.parse({
    vcpu,
    memoryMib: 64,
    failover: vcpu === 1 ? 'restart' : 'stay',
    source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 64, keep: vcpu === 2 }] },
  }),
);

/** The same operation, with a volume in new VMs. */
export function withVolumes(operation: Operation): Operation {
  if (operation.type === 'read' || operation.command.type !== 'vmCreate') return operation;
  const { command } = operation;
  return { ...operation, command: { ...command, spec: WITH_VOLUMES[command.spec.vcpu - 1] ?? command.spec } };
}

/** VMs with one or two volumes that may move along with them. */
export const MOVED_WITH_VOLUMES = [1, 2].map((count) =>
  vmSpecSchema.parse({
    vcpu: 1,
    memoryMib: 64,
    ...(count === 1 ? { failover: 'restart' } : {}),
    source: {
      kind: 'inline',
      volumes: ['data', 'log'].slice(0, count).map((name) => ({ name, sizeMib: 64, keep: count === 2 })),
    },
  }),
);

/** The name of one of the VMs. */
export function chooseVm({ random }: OperationSource): string {
  return `vm-${random.below(VM_COUNT)}`;
}

export function vmRead(source: OperationSource): Operation {
  return { type: 'read', object: `vm/${chooseVm(source)}` };
}

/**
 * Returns a write that creates, changes or deletes a VM. `power` is the power state of a new VM, and `'either'` picks
 * one at random.
 */
export function vmWrite(source: OperationSource, power: 'running' | 'stopped' | 'either'): Operation {
  const { random, sequence } = source;
  const name = chooseVm(source);
  const object = `vm/${name}`;
  const randomPower = random.below(2) === 0 ? 'running' : 'stopped';
  const initialPower = power === 'either' ? randomPower : power;
  const roll = random.below(10);
  if (roll < 4) {
    const spec = SPECS[random.below(8) === 0 ? 1 : 0];
    return {
      type: 'write',
      object,
      command: { type: 'vmCreate', name, uid: `u${sequence}`, spec, power: initialPower },
    };
  }
  if (roll < 6) return { type: 'write', object, command: { type: 'vmSetPower', name, power: randomPower } };
  if (roll < 8) return { type: 'write', object, command: { type: 'vmRestart', name } };
  return { type: 'write', object, command: { type: 'vmDelete', name } };
}

/**
 * Returns a write that succeeds only if the VM is unchanged since the client's last read. Returns a read if the client
 * has not seen the VM.
 */
export function conditional(source: OperationSource): Operation {
  const name = chooseVm(source);
  const object = `vm/${name}`;
  const last = source.lastRead(object);
  if (last?.vm === null || last === undefined) return { type: 'read', object };
  const ifModifiedIndex = last.modifiedIndex;
  const roll = source.random.below(4);
  const base = { name, ifModifiedIndex };
  const write = { type: 'write', object, expected: last.vm } as const;
  if (roll === 0) return { ...write, command: { type: 'vmDelete', ...base } };
  if (roll === 1) return { ...write, command: { type: 'vmRestart', ...base } };
  return { ...write, command: { type: 'vmSetPower', ...base, power: roll === 2 ? 'running' : 'stopped' } };
}

/** Returns a request that creates, revokes or reads a join token. */
export function token({ random, sequence }: OperationSource): Operation {
  const id = (0xabc0 + random.below(TOKEN_COUNT)).toString(16).padStart(16, '0');
  const object = `token/${id}`;
  const roll = random.below(10);
  if (roll < 4) {
    const secretHash = sequence.toString(16).padStart(64, '0');
    return { type: 'write', object, command: { type: 'tokenCreate', id, secretHash, expiresAtMs: FAR_FUTURE_MS } };
  }
  if (roll < 7) return { type: 'write', object, command: { type: 'tokenRevoke', id } };
  return { type: 'read', object };
}

/** A request of any kind. */
export function mixed(source: OperationSource): Operation {
  const roll = source.random.below(10);
  if (roll < 3) return { type: 'read', object: `vm/${chooseVm(source)}` };
  if (roll < 5) return conditional(source);
  if (roll < 7) return token(source);
  return vmWrite(source, 'either');
}

/** Mostly reads a token. */
export function tokenRead(source: OperationSource): Operation {
  const operation = token(source);
  return source.random.below(3) === 0 ? operation : { type: 'read', object: operation.object };
}
