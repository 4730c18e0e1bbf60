/** Planted bugs of replicas and of failover with data. */
import { bug, type Mutation } from './mutation.ts';

/** Settings in which VMs with replicas lose their hosts. */
const REPLICAS = { workload: 'replicas', profile: 'calm', hosts: 5, durationMs: 30_000 } as const;

const PATIENT = { budget: 40, workload: 'replicated', profile: 'one-by-one', hosts: 3, durationMs: 60_000 } as const;

/** The planted bugs of replicas. */
export const REPLICA_MUTATIONS: readonly Mutation[] = [
  bug(
    'oldest-replica-used',
    'the oldest replica in the log counts as the newest',
    { budget: 40, ...REPLICAS },
    { find: 'of replicaRounds(state, vm)) {', replace: 'of replicaRounds(state, vm).reverse()) {' },
  ),
  bug(
    'view-counts-as-copy',
    'the log takes the view of a running VM for a snapshot on the disk',
    { budget: 10, ...REPLICAS, workload: 'aged-replicas' },
    { find: 'host: host.name, ...(isView && { isView }) }', replace: 'host: host.name }' },
  ),
  bug(
    'changed-replica-renewed',
    'a replica is renewed although its host has not found it unchanged',
    { budget: 10, ...REPLICAS, workload: 'aged-replicas' },
    { find: 'isUnchanged && since !== undefined && since === failed.unlessSameAs', replace: 'since !== undefined' },
  ),
  bug(
    'view-ends-unread',
    'a view ends before the host of its replica has read it',
    { budget: 10, ...REPLICAS, workload: 'aged-replicas' },
    { find: 'targets.some((target) => target.hostId !== hostId && isReading(state, target))', replace: 'false' },
  ),
  bug(
    'view-never-ends',
    'a view that was read goes on saving the old data of its guest',
    { budget: 10, ...REPLICAS, workload: 'aged-replicas' },
    { find: '!(isLogged && isWhole && isWanted)', replace: '!(isLogged && isWhole)' },
  ),
  bug(
    'restored-from-first-volume',
    'all volumes of a VM are restored from the first one in the snapshot',
    { budget: 40, ...REPLICAS },
    {
      find: 'snapshot: snapshot.id, uid: part.uid },\n    };',
      replace: 'snapshot: snapshot.id, uid: snapshot.parts[0].uid },\n    };',
    },
  ),
  bug(
    'newer-data-deleted',
    'the old host deletes its volumes after a failover',
    { budget: 40, ...REPLICAS },
    {
      find: '    if (origin === undefined) {\n      tx.put<StoredVolume>',
      replace: "    if (origin === undefined && why.by === 'restore') {\n      tx.put<StoredVolume>",
    },
  ),
  bug(
    'last-replica-expires',
    'a replica is deleted as soon as the next one is requested',
    { budget: 40, ...REPLICAS },
    {
      find: 'return [rounds[0], whole, hoped, newestReplica(state, vm)?.snapshot, ...bases];',
      replace: 'return [rounds[0]];',
    },
  ),
  bug(
    'replica-of-one-volume',
    'a replica has only the first volume of its VM',
    { budget: 40, ...REPLICAS },
    {
      find: 'unchanged() : requestSnapshot(tx, { vm, purpose });',
      replace: 'unchanged() : requestSnapshot(tx, { vm, volumes: [volume], purpose });',
    },
  ),
  bug(
    'never-fails-over-by-itself',
    'the leader leaves every failover with data to a user',
    { budget: 40, ...REPLICAS },
    { find: 'const failover = ownFailover(state, vm, wallMs, ageOf);', replace: 'const failover = undefined;' },
  ),
  bug(
    'no-limit-means-any-loss',
    'a VM without a limit of loss fails over automatically',
    { budget: 40, ...REPLICAS },
    { find: 'loss > (vm.spec.maxLossSeconds ?? 0) * 1000', replace: 'loss > (vm.spec.maxLossSeconds ?? 1e9) * 1000' },
    { find: '!isFenced(spec) || spec.maxLossSeconds === undefined)', replace: '!isFenced(spec))' },
  ),
  bug(
    'any-named-replica-used',
    'a failover uses the replica that it names, even an older one',
    { budget: 40, ...REPLICAS },
    {
      find: 'const { snapshot } = replica;\n  if (snapshot.id !== command.snapshot) {',
      replace: `const named = snapshotsOf(tx.state, vmVolumes(vm)[0], 'replica').find(({ id }) => id === command.snapshot);
  const isReplica = named?.holders.some(({ hostId, missing }) => hostId !== dataHostId(vm) && missing !== true);
  const snapshot = isReplica && named.parts.length === vmVolumes(vm).length ? named : replica.snapshot;
  if (snapshot.id !== command.snapshot) {`,
    },
  ),
  bug(
    'max-loss-ignored',
    'a VM fails over automatically, however old its replica is',
    { budget: 40, ...REPLICAS },
    {
      find: 'const choice = chooseFailover(state, vm, wallMs);',
      replace: 'const choice = chooseFailover(state, vm, wallMs, { acceptLoss: true });',
    },
    {
      find: 'snapshot: failover.snapshot }',
      replace: 'snapshot: failover.snapshot, acceptLoss: true }',
    },
  ),
  bug(
    'failover-within-lease',
    'a VM fails over with its data as soon as its host is unreachable',
    { budget: 40, ...REPLICAS },
    {
      find: 'if (isFenced(vm.spec)) return `it may still',
      replace: 'if (isFenced(vm.spec)) return;\n  if (!host) return `it may still',
    },
    {
      find: "if (assignment !== null || power !== 'running' ||",
      replace: "if (power !== 'running' ||",
      file: 'machine/snapshot/failover',
    },
  ),
  bug('loss-without-wait', 'a failover loses writes as soon as the lease has ended', PATIENT, {
    find: 'if (failover === undefined || failover.wait !== undefined) return undefined;',
    replace: 'if (failover === undefined) return undefined;',
  }),
  bug(
    'loss-untold',
    'a failover that has lost writes is no warning',
    { budget: 40, ...REPLICAS },
    { find: '[...lostWrites(state), ...harmfulEvents', replace: '[...harmfulEvents' },
  ),
  bug(
    'wait-counts-as-loss',
    'the wait for a lost host makes the replica too old',
    { budget: 120, ...REPLICAS },
    { find: 'const writtenMs = Math.min(wallMs, vm.leaseEndedAtMs ?? wallMs);', replace: 'const writtenMs = wallMs;' },
  ),
  bug(
    'max-loss-not-applied',
    'only the leader looks at the limit of loss, and the log does not',
    { budget: 40, ...REPLICAS },
    {
      find: 'tx.atMs, { acceptLoss, host: asked }',
      replace: 'tx.atMs, { acceptLoss: acceptLoss || vm.spec.maxLossSeconds !== undefined, host: asked }',
    },
  ),
];
