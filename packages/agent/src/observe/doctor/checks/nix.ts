/** Checks of Nix and of local flakes. */
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { describeError } from '@n3x/core/base/errors';
import type { Vm } from '@n3x/core/model/vm/vm';
import { access, constants } from '../../../base/disk.ts';
import { toolEnvironment } from '../../../base/exec.ts';
import { exists, isDenied, isMissing } from '../../../base/files.ts';
import { repositoryOf } from '../../../nix/git-owner.ts';
import { storeProgram } from '../../../nix/nix-calls.ts';
import { bad, type CheckResult, ok, shellWord, some, warn } from '../survey/check-result.ts';
import { groupsOf } from '../survey/groups.ts';
import type { Check, Survey } from '../survey/survey.ts';

/** The exit code of getent for an unknown name. */
const NOT_FOUND = 2;
const DAEMON_SOCKET = 'nix/var/nix/daemon-socket/socket';
/** Arguments of a `nix-store` query that needs a connection to the store, and changes nothing. */
const PING = ['--check-validity', '--print-invalid', `/nix/store/${'0'.repeat(32)}-n3x`];

/** Whether Nix builds as root without its daemon. A daemon may have other settings and groups than n3xd sees. */
async function buildsWithoutDaemon({ subject: { config, root } }: Survey, store = 'auto'): Promise<boolean> {
  if (process.getuid?.() !== 0 || (config.nix.user ?? 'root') !== 'root') return false;
  if (store !== 'auto') return /^(local\b|\/)/.test(store);
  // Nix prefers its own state directory to the daemon, if it can write there.
  return await access(join(root, 'nix/var/nix'), constants.W_OK).then(() => true, isMissing);
}

/** Checks that the group of Nix's build users exists and has members, if Nix needs it. */
async function buildUsersFault(survey: Survey): Promise<CheckResult | undefined> {
  const settings = await survey.nixSettings();
  const group = settings.get('build-users-group') ?? '';
  if (group === '' || settings.get('auto-allocate-uids') === 'true' || settings.get('max-jobs') === '0')
    return undefined;
  if (!(await buildsWithoutDaemon(survey, settings.get('store')))) return undefined;
  // Like Nix, getent also knows groups that are not in /etc/group.
  const { code, stdout } = await survey.subject.exec(['getent', 'group', group], {
    timeoutMs: 5_000,
    env: toolEnvironment(),
  });
  const isEmpty = code === 0 && stdout.trim().endsWith(':');
  if (code !== NOT_FOUND && !isEmpty) return undefined;
  const name = shellWord(group);
  return bad(
    `Nix's build-users-group ${group} ${isEmpty ? 'has no members' : 'does not exist'}, so every build fails: create its users, or change that setting`,
    survey.change(
      '/etc/nix/nix.conf',
      `groupadd -rf ${name} && for n in $(seq 32); do useradd -r -g ${name} -d /var/empty -s /bin/false nixbld$n; usermod -aG ${name} nixbld$n; done`,
    ),
  );
}

/**
 * Checks that the user who evaluates flakes can use the Nix daemon. The daemon closes the connection of a user missing
 * from `allowed-users`, without saying why.
 */
async function daemonFault(survey: Survey): Promise<CheckResult | undefined> {
  const { config, root } = survey.subject;
  const user = config.nix.user ?? 'root';
  if (user === 'root' || !(await exists(join(root, DAEMON_SOCKET)))) return undefined;
  try {
    await survey.runAsNixUser([storeProgram(config.nix.binary), ...PING]);
    return undefined;
  } catch (error) {
    // Only root can ask as another user.
    if (isDenied(error)) return undefined;
    return bad(
      `the user ${user} cannot use the Nix daemon, so no NixOS guest builds (${describeError(error)}): if nix.settings.allowed-users is set, add ${user} to it`,
      survey.change(
        '/etc/nix/nix.conf',
        `echo ${shellWord(`extra-allowed-users = ${user}`)} >> /etc/nix/nix.conf && systemctl restart nix-daemon`,
      ),
    );
  }
}

const nix: Check = async (survey) => {
  try {
    await survey.nixSettings();
  } catch (error) {
    return [
      bad(`${describeError(error)}, so this host cannot build VMs: see nix.binary and nix.extra_config`, survey.edit),
    ];
  }
  return [(await buildUsersFault(survey)) ?? (await daemonFault(survey)) ?? ok('Nix runs and accepts its settings')];
};

/** The words of these settings, without trailing slashes. */
function settingWords(settings: ReadonlyMap<string, string>, ...names: string[]): string[] {
  return names.flatMap((name) => settings.get(name)?.match(/\S+/g) ?? []).map((one) => one.replace(/\/$/, ''));
}

/**
 * Checks that the Nix daemon accepts the binary caches and keys in n3xd's settings. It ignores those that an untrusted
 * user adds.
 */
const nixCaches: Check = async (survey) => {
  const { config, root, running } = survey.subject;
  const fine = [ok('Nix trusts all configured caches')];
  const user = config.nix.user ?? (running === undefined ? 'root' : userInfo().username);
  if (user === 'root' || !(await exists(join(root, DAEMON_SOCKET)))) return fine;
  const [own, system] = await Promise.all([survey.nixSettings(), survey.systemNixSettings()]);
  const names = ['*', user, ...[...(await groupsOf(root, user)).values()].map((group) => `@${group}`)];
  if (settingWords(system, 'trusted-users').some((one) => names.includes(one))) return fine;
  const warnIfIgnored = (what: string, setting: string, trusted: string) =>
    settingWords(own, setting)
      .filter((one) => !settingWords(system, setting, trusted).includes(one))
      // The URL of a cache may have a password.
      .map((one) => one.replace(/\/\/[^/]*@/, '//').replace(/\?.*/, ''))
      .map((one) =>
        warn(
          `the Nix daemon ignores the ${what} ${one}: add it to nix.settings.${trusted}`,
          survey.change(
            '/etc/nix/nix.conf',
            `echo ${shellWord(`extra-${trusted} = ${one}`)} >> /etc/nix/nix.conf && systemctl restart nix-daemon`,
          ),
        ),
      );
  return [
    ...fine,
    ...warnIfIgnored('cache', 'substituters', 'trusted-substituters'),
    ...warnIfIgnored('key', 'trusted-public-keys', 'trusted-public-keys'),
  ];
};

/**
 * Returns the Git working trees that a VM is built from. `path:` references are left out, because Nix copies all their
 * files, and so are references to a revision, which has no untracked files.
 */
function treesOf({ spec: { source } }: Vm): string[] {
  const refs =
    source.kind === 'flake' ? [source.ref] : source.modules.flatMap((one) => (one.kind === 'flake' ? one.ref : []));
  return refs
    .filter((ref) => !/[?&]re[fv]=/.test(ref))
    .flatMap((ref) => repositoryOf(ref.replace(/^\//, 'git+file:/')) ?? []);
}

const flakeFiles: Check = async (survey) => {
  const found = [ok('no local flake of a VM has untracked Nix files')];
  const uses = survey.vms.flatMap((vm) =>
    treesOf(vm).map((tree) => ({ tree, name: vm.name, hasFailed: vm.status.phase === 'failed' })),
  );
  // Without the cluster's state, take each VM's flake from its directory.
  for (const name of survey.subject.running?.state === undefined ? await survey.layout.names() : []) {
    const tree = repositoryOf((await survey.layout.readFile(name, 'flake'))?.trim() ?? '');
    if (tree !== undefined) uses.push({ tree, name, hasFailed: false });
  }
  for (const [tree, vms] of Map.groupBy(uses, (use) => use.tree)) {
    if (!(await exists(join(tree, '.git')))) continue;
    // Turn off `core.fsmonitor`, by which a repository's settings could run a program.
    const git = ['git', '-c', 'core.fsmonitor=false', '-C', tree] as const;
    const listing = await survey.runAsNixUser([
      ...git,
      'ls-files',
      '-z',
      '--others',
      '--exclude-standard',
      '--',
      '*.nix',
      '*flake.lock',
    ]);
    const files = listing.split('\0').filter((file) => file !== '');
    if (files.length === 0) continue;
    const message = `Git does not track ${some(files)} in ${tree}, so Nix leaves that out of the flake`;
    const remedy = `git -C ${shellWord(tree)} add -- ${files.slice(0, 4).map(shellWord).join(' ')}`;
    found.push((vms.some(({ hasFailed }) => hasFailed) ? bad : warn)(message, remedy, ...vms.map(({ name }) => name)));
  }
  return found;
};

/** The checks by id. */
export const NIX_CHECKS = { nix, 'nix-caches': nixCaches, 'flake-files': flakeFiles };
