/**
 * The doctor's checks of the cluster, as this host sees it. Each returns findings (`ok`, `warn`, `bad` or `unknown`),
 * with a command that helps where something is wrong.
 */
import { votersNote } from '@n3x/core/control/voters-note';
import { supportsFormat } from '@n3x/core/machine/format-range';
import { divergenceAdvice, isServer } from '@n3x/core/machine/host/divergence';
import { targetReaders } from '@n3x/core/machine/secret/readers';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { comparisonProblems } from '@n3x/core/machine/warning/comparisons';
import { lostWrites } from '@n3x/core/machine/warning/losses';
import type { Cluster } from '@n3x/core/model/cluster/cluster';
import { replicaWaitSeconds } from '@n3x/core/model/cluster/replica-wait';
import type { Host } from '@n3x/core/model/host/host';
import { TROUBLE_TEXT } from '@n3x/core/model/host/host-trouble-text';
import { DAY_MS } from '@n3x/core/model/user/user';
import { graceProblem } from '@n3x/core/notes/max-loss';
import { readCoverage } from '../../forecast/reader.ts';
import { bad, ok, some, unknown, warn } from '../survey/check-result.ts';
import { lastBackupAtMs } from '../survey/last-backup.ts';
import type { Running } from '../survey/subject.ts';
import type { Check, Survey } from '../survey/survey.ts';

/** Age in days from which the last backup of the cluster's state causes a warning. */
const BACKUP_AGE_DAYS_MAX = 7;
const ADD_HOST = 'n3xctl token create';
/**
 * The command that helps to diagnose each reason why a host cannot keep up with the log (its `trouble`). For a link
 * that is the doctor, which tests large packets when run on the host itself.
 */
const DIAGNOSIS_COMMANDS = { disk: 'dmesg --level=err,warn', link: 'n3xctl doctor', load: 'top' } as const;

type Member = Running & { readonly state: ClusterState; readonly cluster: Cluster };

/**
 * Wraps a check that needs the cluster's state. The check is skipped on a host outside a cluster or with a join token,
 * and its result is unknown while the state is not available.
 */
function memberCheck(check: (member: Member, survey: Survey) => ReturnType<Check>): Check {
  return (survey) => {
    const { running, token } = survey.subject;
    if (token !== undefined || running?.local.initialised === false) return [];
    if (running === undefined) return [unknown('only a running n3xd knows the cluster')];
    const { state } = running;
    if (state?.cluster === undefined) return [unknown('this host has not heard from its cluster yet')];
    return check({ ...running, state, cluster: state.cluster }, survey);
  };
}

/**
 * Whether a host is up. Without a leader the state's `reachable` is out of date, so this host's own connections decide.
 */
function isUp({ hasQuorum, local, isConnected }: Member, { id, reachable }: Host): boolean {
  return id === local.hostId || (hasQuorum ? reachable : isConnected(id));
}

/** Checks that all hosts run this host's version of n3x, and can read the format of the cluster's commands. */
const versions = memberCheck(({ state, cluster, local }) => {
  const found = [ok(`all hosts run n3x ${local.version}`)];
  for (const { name, facts } of state.hosts()) {
    if (facts === undefined) continue;
    const upgrade = 'n3xctl rollout start --flake /etc/nixos';
    if (!supportsFormat(facts.commandFormats, cluster.commandFormat)) {
      found.push(
        bad(
          `${name} cannot read command format ${cluster.commandFormat}: upgrade its n3x`,
          `ssh ${name} nixos-rebuild switch`,
        ),
      );
    } else if (facts.n3xVersion !== local.version) {
      found.push(
        warn(`${name} runs n3x ${facts.n3xVersion}, and this host runs ${local.version}: finish the upgrade`, upgrade),
      );
    }
  }
  return found;
});

/** Checks that this host still belongs to the cluster, and that the others keep up and are reachable. */
const members = memberCheck((member) => {
  const { local, state, hasQuorum } = member;
  if (local.takenOut === true) return [bad('this host was removed from its cluster', 'n3xctl cluster leave')];
  if (local.superseded === true)
    return [bad('the cluster was recovered without this host: join it with a new token', 'n3xctl cluster join -')];
  const hosts = [...state.hosts()];
  // Only a leader can tell whether a host keeps up.
  const behind = hosts.flatMap(({ name, trouble }) =>
    hasQuorum && trouble !== undefined
      ? bad(`${name} ${TROUBLE_TEXT[trouble]}`, `ssh ${name} ${DIAGNOSIS_COMMANDS[trouble]}`)
      : [],
  );
  if (behind.length > 0) return behind;
  // Without a quorum, only the voters are checked.
  const downHosts = hosts.filter((host) => (hasQuorum || host.membership === 'voter') && !isUp(member, host));
  const down = downHosts.map(({ name }) => name);
  if (down.length === 0) return [ok(`all ${hasQuorum ? 'hosts' : 'voters'} are reachable`)];
  const subject = `${some(down)} ${down.length === 1 ? 'is' : 'are'}`;
  if (downHosts.every(({ shutdownIndex }) => shutdownIndex !== undefined)) {
    return [
      warn(`${subject} off after an orderly shutdown: wait for the boot, or power on`, `n3xctl host show ${down[0]}`),
    ];
  }
  return [warn(`${subject} unreachable`, `ssh ${down[0]} n3xctl doctor`)];
});

const overload = memberCheck(({ local }) =>
  local.overloaded === true
    ? [bad('this host is overloaded: n3xd gets too little processor time', DIAGNOSIS_COMMANDS.load)]
    : [],
);

/** Checks that there is a quorum, and that it would survive the failure of one more voter. */
const quorum = memberCheck((member) => {
  const { state, cluster, hasQuorum } = member;
  const voters = [...state.hosts()].filter(({ membership }) => membership === 'voter');
  const down = voters.filter((host) => !isUp(member, host));
  const up = voters.length - down.length;
  const toleratedFailures = up - Math.floor(voters.length / 2) - 1;
  const startCommand = down[0] && `ssh ${down[0].name} systemctl start n3xd`;
  if (!hasQuorum) {
    const alone = member.local.runsAlone === true ? '; it runs its VMs alone, as an operator has ordered' : '';
    const text = `this host has no quorum, ${toleratedFailures < 0 ? 'and' : 'although it'} reaches ${up} of ${voters.length} voters${alone}`;
    return [bad(text, startCommand ?? 'journalctl -e -u n3xd')];
  }
  if (toleratedFailures > 0) return [ok(`${up} of ${voters.length} voters are up, and ${toleratedFailures} may fail`)];
  if (state.hostCount === 1 || cluster.settings.voters === 1) return [ok('the only voter is up')];
  const differing = voters.find(({ divergence }) => divergence !== undefined);
  return [
    warn(
      `the next failure of a voter stops the cluster; ${votersNote(state) ?? 'join more hosts'}`,
      startCommand ?? (differing === undefined ? ADD_HOST : divergenceAdvice(differing).remedy),
    ),
  ];
});

/** Checks that no host's copy of the state has diverged from the others. */
const sameState = memberCheck(({ state }) => {
  const differing = [...state.hosts()].filter(({ divergence }) => divergence !== undefined);
  // Servers must get their fresh state before agents.
  const first = differing.find(isServer) ?? differing[0];
  if (first !== undefined) {
    const { problem, remedy } = divergenceAdvice(first);
    const others = differing.filter((host) => host !== first).map(({ name }) => name);
    return [bad(others.length === 0 ? problem : `${problem}; the state also differs on ${some(others)}`, remedy)];
  }
  return state.hostCount > 1 ? [ok('no host is known to have a state that differs from the others')] : [];
});

const frozen = memberCheck(({ isFrozen }, { vms }) => {
  const names = vms.map(({ name }) => name).filter(isFrozen);
  if (names.length === 0) return [];
  const message = `these VMs are frozen until this host has a lease again: ${some(names)}`;
  return [bad(message, "n3xctl manual 'guides/failures#the-quorum-is-lost'", ...names)];
});

/** Checks that no grace keeps a VM with `--max-loss` from failing over, and names the wait before a loss. */
const replicaWait = memberCheck(({ state, cluster }) => {
  const vms = [...state.vms()].filter(({ spec }) => spec.maxLossSeconds !== undefined);
  const found = vms.flatMap(({ name, spec }) => {
    const problem = graceProblem(state, spec);
    return problem === undefined
      ? []
      : warn(`VM ${name}: ${problem}`, `n3xctl vm update ${name} --host-loss-grace default`);
  });
  if (vms.length === 0) return found;
  const seconds = replicaWaitSeconds(cluster.settings);
  return [...found, ok(`a failover that loses writes waits ${seconds} s for the lost host`)];
});

const writesLost = memberCheck(({ state }) =>
  [...lostWrites(state)].map(({ name, message }) => warn(`VM ${name}: ${message}`, `n3xctl vm show ${name}`)),
);

const mirrorsAgree = memberCheck(({ state }) =>
  [...comparisonProblems(state, Date.now())].map(({ kind, name, message }) =>
    warn(`${kind === 'vm' ? 'VM' : kind} ${name}: ${message}`, 'n3xctl volume list'),
  ),
);

/** Checks that the other hosts have capacity for the VMs of any one host that dies. */
const failover = memberCheck(async ({ state, local }) => {
  const { hosts, uncovered } = await readCoverage(state);
  const [first] = uncovered.includes(local.name) ? [local.name] : uncovered;
  if (first !== undefined) {
    const who = `${uncovered.length > 1 ? 'one of ' : ''}${some(uncovered)}`;
    return [warn(`if ${who} dies, some VMs find no capacity on other hosts`, `n3xctl whatif host ${first} dies`)];
  }
  // Nothing fails over without a quorum, and that has its own check.
  return hosts.some(({ verdict }) => verdict === 'quorum')
    ? []
    : [ok('if any one host dies, the others have capacity for the VMs that fail over')];
});

/** Checks the age of the newest backup of the cluster's state that this host, its peers or a backup target know of. */
const backup = memberCheck(async ({ state, cluster }, survey) => {
  const otherBackupTimes = (await survey.peers()).peers.map(({ hello }) => hello?.backupAtMs ?? 0);
  for (const { state: saved } of state.table('backuptarget').all())
    if (saved && !saved.failure) otherBackupTimes.push(saved.atMs);
  const atMs = Math.max(
    await lastBackupAtMs(survey.subject.config.dataDir, cluster.id),
    ...otherBackupTimes.filter((ms) => ms < Date.now() + DAY_MS),
  );
  const remedy = 'n3xctl cluster backup backup.n3x';
  if (atMs === 0) {
    const isNew = Date.now() - cluster.createdAtMs < DAY_MS;
    return [
      isNew
        ? ok('the cluster is less than a day old, and its state has no backup yet')
        : warn("no reachable host knows of a backup of the cluster's state", remedy),
    ];
  }
  const text = `the last backup of the cluster's state is from ${new Date(atMs).toISOString().slice(0, 10)}`;
  return [Date.now() - atMs > BACKUP_AGE_DAYS_MAX * DAY_MS ? warn(text, remedy) : ok(text)];
});

/** Checks that a new host could open the secrets in a backup. */
const recoveryKey = memberCheck(({ state, cluster }) => {
  if (state.table('secret').size === 0) return [];
  if (cluster.recoveryRecipient !== undefined) return [ok('the secrets have a recovery key')];
  const [reader] = targetReaders(state);
  if (reader !== undefined) return [ok(`the key of backup target ${reader.target} opens the secrets`)];
  return [
    warn(
      'without a recovery key, a new host cannot open the secrets in a backup',
      'n3xctl secret recovery-key > recovery-key.txt',
    ),
  ];
});

/** The checks by id. */
export const CLUSTER_CHECKS = {
  versions,
  members,
  overload,
  quorum,
  'same-state': sameState,
  frozen,
  failover,
  'replica-wait': replicaWait,
  'writes-lost': writesLost,
  'mirrors-agree': mirrorsAgree,
  backup,
  'recovery-key': recoveryKey,
};
