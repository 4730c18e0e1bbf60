/** Asks every route with every role, and looks for planted secrets, passwords, user-data and console output. */
import { request } from 'node:http';
import type { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Route } from '@n3x/core/api/route';
import { ROUTES } from '@n3x/core/api/routes';
import { HIDDEN } from '@n3x/core/base/hidden';
import { ROLE_NAMES, type RoleName } from '@n3x/core/model/user/role';
import { VM_FIELDS } from '@n3x/core/model/vm/fields/table';
import t from 'tap';
import { REQUESTS_PER_SECOND } from './authenticator.ts';
import { imageSpec, MARKERS, type Marker, marked, markersIn, moduleSpec } from './test-markers.ts';
import { requestFor, type Stored } from './test-routes.ts';

const UPDATERS = ['deploy', 'member', 'owner', 'privileged', 'admin'] as const;

/** The roles that may get each marker. */
const READERS: Readonly<Record<Marker, readonly RoleName[]>> = {
  userData: UPDATERS,
  passwordHash: UPDATERS,
  text: UPDATERS,
  login: UPDATERS,
  clusterLogin: ['admin'],
  console: ['operator', 'member', 'owner', 'privileged', 'admin'],
  shell: ['member', 'owner', 'privileged', 'admin'],
  secret: ['owner', 'admin'],
  hostFile: ['admin'],
  channelUrl: ['admin'],
  targetKey: ['admin'],
  targetLogin: [],
};

/**
 * Every route, under the markers that an admin gets from it. They prove that the test's requests reach the values. If a
 * new route can answer with a private value, give it a request in {@link requestsFor} that makes it do so.
 */
const ROWS: Readonly<Record<string, string>> = {
  'userData passwordHash text login clusterLogin': 'getBackup watch',
  'userData passwordHash text login': `cancelMigration cloneVm exportObjects getVm getVmHistory listVms planCollection protectVm resolveVolumes
    restartVm rollbackVm startVm stopVm unprotectVm updateVm`,
  'userData passwordHash login': 'migrateVm renameVm',
  'text login clusterLogin': 'getSet listSets restartSet scaleSet startSet stopSet updateSet',
  'login clusterLogin': 'getCluster listEvents',
  'text login console': 'getVmLogs',
  'console shell': 'openVmConsole',
  clusterLogin: 'abortRollout createSet getRollout getRolloutLog listRollouts startRollout updateSources',
  'secret hostFile channelUrl': 'revealSecret',
  targetKey: 'revealBackupKey',
  login: 'createProject getProject listProjects listWarnings putVm setProject',
  nothing: `acceptMachine acquireLock addBackupSchedule addBackupTarget adoptVm adoptVolumes annotateHost annotateProject
    annotateVm applyCollection approveFollow attachVolume breakLock can cancelBackupJob cancelVolumeMove
    checkNetwork cleanOrphans compareSystems createBackup createChannel createDetachedVolume createFollow
    createImage createKey createLinkProfile createNetwork createRollout createToken createUser createVm createVolume
    cycleHost deleteBackup deleteChannel deleteDevice deleteFollow deleteImage deleteLinkProfile deleteNetwork
    deletePolicy deletePowerMethod deleteProject deleteSecret deleteSet deleteSnapshot deleteUser deleteVm
    deleteVolume deliverSecret detachVolume drainHost drawRecoveryKey examineHost examineJoin examineLocal
    explainSet explainVm exportVm failoverVm forgetDeploy getAudit getBackupFile getBackupJob getBackupManifest getCoverage
    getDevice getDiscovery getDrain getFollow getHealth getHistory getHost getHostAnnotations getHostDrift
    getHostForecast getHostPower getHostProgress getHostRoutes getHostUsage getHostUsageHistory getImage getLocal getLocalAudit
    getLocalAuditProof getLock getMetrics getNetwork getOpenApi getPolicy getPowerSwitch getProjectAnnotations
    getSecret getSnapshot getSupportPart getUsage getUser getVersion getVmAnnotations getVmExport getVmGuest
    getVmUsage getVmUsageHistory getVolume grantRole growVolume handOver importVm initCluster inviteSelf inviteUser
    joinCluster leaveCluster listBackupFiles listBackupJobs listBackupSchedules listBackupTargets listBackups
    listChannels listDevices listFollows listFound listGaps listGenerations listHostDevices listHosts listImages listKeys
    listLinkProfiles listLocks listNetworks listOrphans listPolicies listPools listRoles listSecrets listSituations listSnapshots
    listTokens listUsers listVolumes login logout mapDevice moveVolume openImageUpload openVmImport openVmScreen
    openVmTunnel pauseFollow pauseRollout placeVm planRebalance planSet planVm powerOffHost pruneBackupTarget
    rebalanceCluster rebootHost recreateVolumes rejectMachine rekeyHost releaseLock releaseVm removeBackupSchedule
    removeBackupTarget removeHost renewLock replaceVolumePeer restoreBackup restoreCluster restoreVm restoreVolume
    resumeFollow resumeRollout resyncHost revokeKey revokeRole revokeToken rollbackSet rotateBackupKey runAlone
    setBackupSchedule setBackupTarget setCluster setDevice setFollow setHost setNetwork setPolicy setPowerMethod setRecoveryKey
    setSecret setUser setVolume shapeHost shapeVm snapshotVm snapshotVolume startDiscovery stopDiscovery
    switchHostOff switchHostOn testBackup testChannel undrainHost unlockSecrets verifyAudit verifyBackup
    verifyBackupTarget whoami`,
};

/** A request. `name` replaces the name in its path. */
interface Asked {
  readonly name?: string;
  readonly query?: string;
  readonly body?: unknown;
}

const SPECS = { 'shop.web': moduleSpec, 'shop.deb': imageSpec };
const PLAIN_WEB = { source: { kind: 'inline', volumes: [{ name: 'data', sizeMib: 64 }] } };
const PLAIN_DEB = { source: { ...imageSpec(1).source, boot: { order: ['net'] } } };
/** Specs without a marker, so that an answer has only what the cluster has added. The last one has no `boot` at all. */
const OTHERS = [
  { name: 'shop.web', spec: PLAIN_WEB },
  { name: 'shop.deb', spec: PLAIN_DEB },
  { name: 'shop.deb', spec: PLAIN_WEB },
];
const PLANS = OTHERS.map((vm) => ({
  name: 'shop.app',
  body: {
    take: true,
    objects: [
      { kind: 'vm', ...vm },
      { kind: 'vmset', name: 'shop.pool', template: PLAIN_WEB, replicas: 0 },
    ],
  },
}));
const UPDATES = OTHERS.map(({ name, spec }) => ({ name, body: { spec } }));
const OWN_REQUESTS: Readonly<Record<string, readonly Asked[]>> = {
  watch: [{ query: '?from=1' }, { query: '?from=1&view=brief' }],
  listVms: [{}, { query: '?view=brief' }],
  listEvents: [{ query: '?limit=4096' }],
  getAudit: [{ query: '?project=shop' }],
  getVmLogs: ['console', 'build'].map((kind) => ({ name: 'shop.web', query: `?kind=${kind}` })),
  createVm: OTHERS.map((body) => ({ body })),
  planVm: OTHERS.map((body) => ({ body })),
  putVm: UPDATES,
  updateVm: UPDATES,
  updateSet: [{ name: 'shop.pool', body: { template: PLAIN_WEB } }],
  planCollection: PLANS,
  applyCollection: PLANS,
};

/** The requests to a route: for each marked object of its kind, and each also as a dry run. */
function requestsFor(id: string, route: Route, stored: Stored, key: string): { path: string; body: unknown }[] {
  const usual = requestFor(route, stored, key);
  const names = { vmset: ['shop.pool'], secret: ['shop.token', 'shop.file', 'shop.phone'], vm: Object.keys(SPECS) };
  const ofKind: readonly string[] | undefined = Reflect.get(names, route.access.resource);
  const byName = route.path.includes(':name') ? ofKind?.map((name): Asked => ({ name })) : undefined;
  return (OWN_REQUESTS[id] ?? byName ?? [{}]).flatMap(({ name = 'shop.web', query, body = usual.body }) => {
    const named = usual.path.replace('shop.web', name);
    const path = query === undefined ? named : named.replace(/\?.*|$/, query);
    const paths = route.dryRun === true ? [path, `${path}${path.includes('?') ? '&' : '?'}dryRun=true`] : [path];
    return paths.map((one) => ({ path: one, body }));
  });
}

/** The text of an answer. A watch ends at its first bookmark, which follows its backlog, and a connection at its first bytes. */
function ask(socketPath: string, { method, answer }: Route, path: string, body: unknown, own: object): Promise<string> {
  const upgrade = answer.type === 'upgrade' ? { connection: 'upgrade', upgrade: answer.protocol } : {};
  const headers = { 'content-type': 'application/json', ...own, ...upgrade };
  return new Promise((resolve, reject) => {
    const read = (stream: Readable, isEnough: (text: string) => boolean, text = ''): void => {
      stream.on('close', () => resolve(text)).on('error', () => resolve(text));
      stream.on('data', (chunk) => {
        text += String(chunk);
        if (isEnough(text)) stream.destroy();
      });
      if (isEnough(text)) stream.destroy();
    };
    const sent = request({ socketPath, method, path, headers, agent: false }, (got) => {
      if (got.statusCode === 429 || got.statusCode === 500) reject(new Error(`${method} ${path}: ${got.statusCode}`));
      read(got, (text) => text.includes('"bookmark"') && answer.type === 'lines');
    });
    sent.on('error', reject).on('upgrade', (_, socket, head) => read(socket, (text) => text !== '', String(head)));
    sent.end(JSON.stringify(body));
  });
}

t.setTimeout(300_000);

t.test('every private field has its marker, and every route its row', async (t) => {
  const fields = VM_FIELDS.flatMap(({ privatePath = [] }) => privatePath.slice(-1));
  t.same(
    fields.filter((field) => !MARKERS.some((one) => one === field)),
    [],
  );
  const listed = Object.values(ROWS).flatMap((ids) => ids.split(/\s+/));
  t.same(listed.sort(), Object.keys(ROUTES).sort());
});

t.test('no role gets a value that it may not have', async (t) => {
  const lab = await marked(t);
  // Each role has its widest grant. One in a project must be enough for the VMs there.
  const callers = ROLE_NAMES.map((role) => {
    const grant = role === 'owner' || role === 'deploy' ? { role, project: 'shop' } : { role };
    return { name: `the-${role}`, role, grants: [grant] };
  });
  // The strongest roles of another project add nothing to those of a viewer.
  const blog = [
    { role: 'owner', project: 'blog' },
    { role: 'privileged', project: 'blog' },
    { role: 'viewer' },
  ] as const;
  const users = [...callers, { name: 'neighbour', role: 'viewer' as const, grants: blog }].map((one) => ({
    ...one,
    ...lab.user(one.name, ...one.grants),
  }));
  const reset = lab.remember();
  const leaks = new Set<string>();
  const wrongRows: string[] = [];
  const got = new Map(ROLE_NAMES.map((role) => [role, new Set<Marker>()]));
  for (const [id, route] of Object.entries<Route>(ROUTES)) {
    for (const { name, role, headers, id: key } of users) {
      let text = '';
      for (const { path, body } of requestsFor(id, route, lab.stored, key)) {
        text += await ask(lab.remote, route, path, body, headers);
        reset();
        // A fast machine would exceed the rate of one key.
        if (name === 'neighbour') await sleep(1000 / REQUESTS_PER_SECOND);
      }
      const found = markersIn(text);
      for (const marker of found) {
        got.get(role)?.add(marker);
        if (!READERS[marker].includes(role)) leaks.add(`${name} gets ${marker} from ${id}`);
      }
      const row = found.join(' ') || 'nothing';
      if (role === 'admin' && !ROWS[row]?.split(/\s+/).includes(id)) wrongRows.push(`${id} shows ${row}`);
    }
  }
  t.same([...leaks], []);
  t.same(wrongRows, []);
  for (const [role, markers] of got) {
    const allowed = MARKERS.filter((one) => READERS[one].includes(role));
    t.same([...markers].sort(), allowed.sort(), `${role} gets what it needs`);
  }
  t.same(markersIn(JSON.stringify([lab.one.host.notes, lab.one.journal])), [], 'nor do the audit log and the journal');
});

t.test(
  'a policy hides the values of the VMs that it lets nobody update, also in a watch and in the past',
  async (t) => {
    const lab = await marked(t);
    const text = 'forbid (principal, action == Action::"vm.update", resource) when { resource.name == "shop.deb" };';
    t.equal((await lab.root('PUT', '/v1/policies/frozen', { text })).status < 300, true);
    const { headers } = lab.user('dev', { role: 'member' });
    for (const [route, path] of [
      [ROUTES.watch, '/v1/watch?from=1'],
      [ROUTES.listVms, `/v1/vms?at=${(lab.cluster.state?.index ?? 0) - 4}`],
      [ROUTES.exportObjects, '/v1/export'],
    ] as const)
      t.same(markersIn(await ask(lab.remote, route, path, undefined, headers)), ['text', 'login'], path);
  },
);

t.test('a key that may only read compares rightly', async (t) => {
  const lab = await marked(t);
  const viewer = lab.user('look', { role: 'viewer' });
  for (const [name, specOf] of Object.entries(SPECS)) {
    const plan = (version: number) =>
      viewer.ask('POST', '/v1/collections/shop.app/plan', {
        take: true,
        objects: [
          { kind: 'vm', name, atNextStart: true, spec: { ...specOf(version), memoryMib: specOf(3).memoryMib } },
        ],
      });
    t.same((await plan(3)).at('objects.0.fields'), []);
    const path = name === 'shop.web' ? 'spec.source.modules.0.text' : 'spec.source.boot.passwordHash';
    t.same((await plan(4)).at('objects.0.fields.0'), { path, old: HIDDEN, new: HIDDEN });
  }
});

t.test('a hidden value is never written back', async (t) => {
  const lab = await marked(t);
  const { json } = await lab.user('look', { role: 'viewer' }).ask('GET', '/v1/export');
  const { index } = lab.cluster.state ?? {};
  const items: { object: { name: string } }[] = Reflect.get(Object(json), 'items');
  const hidden = items.filter(({ object }) => JSON.stringify(object).includes(HIDDEN));
  t.same(hidden.map(({ object }) => object.name).sort(), ['shop', 'shop.deb', 'shop.pool', 'shop.web']);
  for (const { object } of hidden) {
    const answer = await lab.root('POST', '/v1/collections/all/apply', { take: true, objects: [object] });
    t.match(answer.at('error'), { code: 'N3X_INVALID', message: /^objects\.\S+: \(hidden\) stands for/ }, object.name);
  }
  t.equal(lab.cluster.state?.index, index);
});
