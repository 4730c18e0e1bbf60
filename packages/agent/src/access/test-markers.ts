/** For tests: a cluster in which every private value is a marker that can be found in any answer. */
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { assert } from '@n3x/core/base/assert';
import { sampleRolloutSpec } from '@n3x/core/machine/sample-rollout';
import { missingReaders } from '@n3x/core/machine/secret/readers';
import { ClusterState } from '@n3x/core/machine/state/state';
import { sampleKeys } from '@n3x/core/machine/test-arbitrary-secrets';
import { NIXOS } from '@n3x/core/model/host/host';
import { vmSpecSchema, vmStatusSchema } from '@n3x/core/model/vm/vm';
import type { Teardown } from '../api/test-cluster.ts';
import { encodeKeys } from '../backups/keys/stored-keys.ts';
import { seal } from '../secrets/cipher.ts';
import { guarded } from './test-access.ts';
import { withData } from './test-data.ts';
import { withoutRestic } from './test-routes.ts';

/** What the markers stand for. The private fields of a VM have their names. */
export const MARKERS = [
  'userData',
  'passwordHash',
  'text',
  /** The password in the flake reference of a VM, and in that of the cluster or of its hosts. */
  'login',
  'clusterLogin',
  /** The output of the console of any guest, and the root shell of a generated one. */
  'console',
  'shell',
  'secret',
  /** Secrets in a project that the cluster itself uses: as a file on the hosts, and for a channel. */
  'hostFile',
  'channelUrl',
  /** What a backup target keeps. */
  'targetKey',
  'targetLogin',
] as const;
export type Marker = (typeof MARKERS)[number];

/** The text of a marker. A password hash has room for 16 characters in its salt. */
function mark(marker: Marker): string {
  return `Z9${marker}9Z`;
}

/** The markers in an answer, also those in base64. */
export function markersIn(text: string): Marker[] {
  return MARKERS.filter((one) => text.includes(mark(one)) || text.includes(btoa(mark(one)).replace(/.=+$/, '')));
}

const FLAKE = `git+https://ci:${mark('login')}@git.example/vms?ref=main`;
const HOSTS_FLAKE = `git+https://${mark('clusterLogin')}@git.example/hosts`;

/** The spec of an image-based VM. Each version has other values. */
export function imageSpec(version: number) {
  const userData = `#cloud-config\nhostname: ${mark('userData')}${version}\n`;
  const passwordHash = `$6$${mark('passwordHash')}$${String(version).repeat(86)}`;
  const boot = { order: ['net'], userData, passwordHash };
  return vmSpecSchema.parse({
    memoryMib: 256 + version,
    source: { kind: 'inline', interfaces: [{ type: 'user' }], boot },
  });
}

/** The spec of a generated guest. Each version has other values. */
export function moduleSpec(version: number) {
  const modules = [
    { kind: 'text', name: 'own', text: `{ token = "${mark('text')}${version}"; }` },
    { kind: 'flake', ref: FLAKE, attribute: 'web' },
  ];
  return vmSpecSchema.parse({ source: { kind: 'inline', modules, volumes: [{ name: 'data', sizeMib: 64 }] } });
}

/** Stores the secrets `shop.token`, `shop.file` and `shop.phone`, and the backup target `n1`. */
async function plantSecrets({ one, two, cluster, must, root }: Awaited<ReturnType<typeof guarded>>): Promise<void> {
  await (await two.host.keyring()).announce({ timeoutMs: 60_000, signal: new AbortController().signal });
  for (const [name, marker] of [
    ['token', 'secret'],
    ['file', 'hostFile'],
    ['phone', 'channelUrl'],
  ] as const) {
    const put = await root('PUT', `/v1/secrets/shop.${name}`, { value: mark(marker) });
    assert(put.status < 300, put.text);
  }
  must({ type: 'secretDeliver', name: 'shop.file', hosts: ['n2'] });
  const urlFile = '/run/n3x/secrets/shop.phone';
  must({ type: 'channelCreate', name: 'n1', settings: { type: 'ntfy', urlFile, afterSeconds: 60 } });

  const { state } = cluster;
  assert(state?.cluster !== undefined, 'the cluster exists');
  const name = `_target.${'0'.repeat(16)}`;
  const repository = join(one.directory, 'repository');
  const values = { key: Buffer.from(mark('targetKey')), credentials: Buffer.from(mark('targetLogin')) };
  const { sealed, dataKey } = seal(state.cluster.id, name, 1, encodeKeys({ repository, values, former: [] }));
  const readers = missingReaders(state, { name, hosts: [], wraps: [] }, new Map());
  const wraps = await (await one.host.keyring()).wrapFor(dataKey, readers);
  must({ type: 'backupKeysStore', target: 'n1', value: { name, sealed, wraps } });
  const keys = sampleKeys(name, { own: ['key', 'credentials'] });
  must({ type: 'backupTargetAdd', name: 'n1', settings: { repository }, draft: { keys } });
  withoutRestic(one.host);
}

/**
 * Starts the hosts with the generated guest `shop.web`, the image-based VM `shop.deb`, the set `shop.pool`, secrets,
 * and the rollout `n1`. Each guest has a past revision.
 */
export async function marked(t: Teardown) {
  const lab = await guarded(t);
  const { cluster, must } = lab;
  const data = withData(lab);
  must({ type: 'projectSet', name: 'shop', quotas: {}, approve: { sources: [FLAKE], networks: [] } });
  must({ type: 'clusterSourcesSet', nixpkgs: { ref: HOSTS_FLAKE } });
  const volume = data.vm('shop.web', ['data'], moduleSpec(1));
  const stored = { volume, snapshot: data.snapshot('shop.web', 'before-upgrade') };
  lab.vm('shop.deb', imageSpec(1), 1);
  const limits = { replicas: 0, maxUnavailable: 1, onFailure: 'rollback' } as const;
  must({ type: 'vmSetCreate', name: 'shop.pool', uid: 'pool', template: moduleSpec(1), ...limits });
  must({ type: 'vmSetUpdate', name: 'shop.pool', template: moduleSpec(2), rebuild: false });
  for (const [name, specOf] of [
    ['shop.web', moduleSpec],
    ['shop.deb', imageSpec],
  ] as const) {
    const { hostId, ...which } = data.placed(name);
    const report = (more: object, gate = {}) => {
      const status = { ...data.state.vm(name)?.status, phase: 'running', pid: 7, ...more };
      must({ type: 'vmReport', hostId, reports: [{ ...which, status: vmStatusSchema.parse(status), ...gate }] });
    };
    report({ built: { runner: '/first', generation: 1, rebuilds: 0, pins: [{ ref: FLAKE, locked: FLAKE }] } });
    must({ type: 'vmUpdate', name, spec: specOf(2), rebuild: false });
    const message = `cannot fetch ${FLAKE}`;
    report({ message }, { gate: { generation: 2, outcome: 'failed', message } });
    must({ type: 'vmUpdate', name, spec: specOf(3), rebuild: false, when: 'nextStart' });
  }
  for (const { id: hostId, addresses, settings, facts } of [...data.state.hosts()])
    if (facts)
      must({
        type: 'hostReport',
        hostId,
        addresses,
        settings,
        facts: { ...facts, features: [...facts.features, NIXOS] },
      });
  must({ type: 'rolloutCreate', name: 'n1', spec: sampleRolloutSpec({ flake: HOSTS_FLAKE }), plan: true });
  await plantSecrets(lab);

  const { host } = lab.one;
  const buildLog = [
    `$ nix flake metadata ${FLAKE.slice(0, 20)}`,
    `${FLAKE.slice(20)}\n   1| { token = "${mark('text')}"; }\n`,
  ];
  host.logs = async (_name, { kind }) => Readable.from(kind === 'build' ? buildLog : [mark('console')]);
  host.consoles = async (name) => ({
    output: Readable.from([mark(name === 'shop.web' ? 'shell' : 'console')]),
    input: new PassThrough(),
  });
  host.systems = { ...host.systems, log: () => Readable.from([`$ nix eval ${HOSTS_FLAKE}\n`]) };

  /** Remembers the state, and returns a function that brings it back. */
  const remember = () => {
    const { index, limits } = data.state;
    const objects = [...data.state.objects()];
    const { length } = cluster.history;
    return (): void => {
      if (cluster.state?.index === index) return;
      cluster.state = new ClusterState(limits);
      for (const object of objects) cluster.state.put(object);
      cluster.state.advance(index);
      cluster.history.length = length;
    };
  };
  return { ...lab, stored, remember };
}
