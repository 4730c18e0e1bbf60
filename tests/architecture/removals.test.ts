/** n3x deletes only what it made. So each recursive removal in the product is listed here, with why nobody else has files there. */
import t from 'tap';
import { allFiles, read } from './sources.ts';

/** By reason: the number of removals in each file. */
type Removals = Record<string, Record<string, number>>;

/** These use `rm` of `base/disk.ts`, which stops at mount points. Paths are below `packages/agent/src`. */
const IN_DAEMON: Removals = {
  'a stage or temporary directory': {
    'backups/backup-driver.ts': 1,
    'backups/cluster-state.ts': 1,
    'backups/tree-stage.ts': 1,
    'base/set-aside.ts': 1,
    'drivers/network/arping.ts': 1,
    'drivers/storage/copy/copy-store.ts': 1,
    'drivers/storage/declared/attach.ts': 1,
    'drivers/storage/declared/transfer.ts': 2,
    'drivers/storage/images/image-store.ts': 1,
    'drivers/storage/images/image-work.ts': 2,
    'drivers/storage/images/intake/convert.ts': 1,
    'drivers/vm/switch/new-paths.ts': 1,
    'follow/git-branch.ts': 1,
    'migrations/host-files.ts': 1,
    'nix/nix-build.ts': 1,
    'single-files/appliance.ts': 1,
    'single-files/readers.ts': 1,
    'store/level-store.ts': 1,
  },
  "n3xd's records in its data directory or in memory": {
    'drivers/fence/fence-directory.ts': 3,
    'drivers/network/name-server.ts': 1,
    'drivers/storage/mirrors/drbd-engine.ts': 1,
    'drivers/system/inspection.ts': 1,
    'drivers/system/record.ts': 3,
    'installer/machine.ts': 1,
    'observe/history/usage-history.ts': 1,
    'secrets/file-tree.ts': 1,
    'secrets/guest-copies.ts': 1,
    'secrets/memory-folder.ts': 1,
  },
  "n3xd's GC roots": {
    'drivers/standby/standby-driver.ts': 3,
    'drivers/system/arming.ts': 1,
    'drivers/vm/build/standby-builds.ts': 1,
    'drivers/vm/vm-actions.ts': 2,
  },
  'a user has named it': { 'drivers/vm/kept-data.ts': 1 },
};

/** These use `removeTree` of `drivers/storage/folders/tools.ts`, which refuses a tree with a mount point. Paths are as above. */
const TREES: Removals = {
  'the stage of a restore, after its files have left it': { 'backups/folder-parts.ts': 1 },
  "n3xd's copies of a folder in a snapshot": { 'drivers/storage/folders/folder-tree.ts': 1 },
  'an unfinished copy, the source of a whole and durable one, what the pool has of a placed folder or the stash of a removed volume, after their files were set aside':
    { 'drivers/storage/volumes/site-moves.ts': 9 },
  'an unfinished copy, or links to the files of a snapshot after the volume has got its own': {
    'drivers/storage/volumes/volume-data.ts': 3,
  },
  'the data in the pool of a volume or snapshot that is deleted, after an original was set aside': {
    'drivers/storage/volumes/volume-store.ts': 1,
  },
};

/** These run outside of n3xd, and cannot use its `rm`. */
const ELSEWHERE: Removals = {
  'a private directory with a random name that the same command has made': {
    'packages/cli/src/commands/backup/get.ts': 1,
    'packages/cli/src/commands/cluster-test/janitor.ts': 1,
    'packages/cli/src/commands/cluster-test/make-guest.sh': 1,
    'packages/cli/src/commands/cluster-test/verb.ts': 1,
    'packages/cli/src/commands/collection/flake/programs.ts': 1,
    'packages/cli/src/commands/guest/copy-scripts.ts': 2,
    'packages/cli/src/commands/guest/copy.ts': 2,
    'packages/cli/src/commands/guest/ssh-ports.ts': 1,
    'packages/cli/src/commands/guest/ssh-relay.ts': 1,
    'packages/cli/src/commands/host/kexec.ts': 1,
    'packages/cli/src/commands/vm/edit-spec.ts': 2,
    'packages/cli/src/tofu/plugin/server.ts': 1,
  },
  "n3xd's clone of a branch, removed by the user that runs Git": { 'packages/agent/src/follow/git-branch.ts': 1 },
  'its own stage in the memory of a guest': { 'packages/agent/src/drivers/vm/switch/guest-switch.sh': 2 },
  'dead links, and its own earlier copy of a removed member of etcd': {
    'packages/cli/src/commands/k3s/k3s-node.sh': 2,
  },
  'the program behind `removeTree`': { 'packages/agent/src/drivers/storage/folders/tools.ts': 1 },
  "files in n3xd's copy of a folder that the folder no longer has": {
    'packages/agent/src/drivers/storage/folders/folder-tree.ts': 1,
  },
  'its own unfinished copy of the image of a share': { 'packages/agent/src/drivers/storage/folders/confine.sh': 1 },
  "only empty directories, at the path of a guest's volume": {
    'packages/agent/src/drivers/storage/declared/attach.ts': 1,
  },
  'its own stages, in a build or an initrd': { 'nix/package.nix': 1, 'nix/provision/unpack-store.sh': 2 },
};

const CALL = /\brm(?:dir)?(?:Sync)?\([^;]*?\brecursive: /g;
const COMMAND =
  /\b(?:rm|destroy)(?:['",\s]+-[\w-]+)*?['",\s]+(?:-[a-z]*[rR][a-z]*|--recursive)\b|[ '"]-delete\b|\bmkdtempDisposable/g;
const TREE_CALL = /(?<!function )\bremoveTree\(/g;
const OWN_RM = /import \{[^}]*\brm\b[^}]*\} from '[./]+(?:base\/)?disk\.ts'/;

function listed(removals: Removals): Record<string, number> {
  return Object.fromEntries(Object.values(removals).flatMap((files) => Object.entries(files)));
}

t.test('every recursive removal is listed', async (t) => {
  const inDaemon: Record<string, number> = {};
  const trees: Record<string, number> = {};
  const elsewhere: Record<string, number> = {};
  for (const path of allFiles()) {
    const isCode = /^(?:packages|nix)\/.*\.(?:ts|mjs|sh|nix|service)$/.test(path);
    if (!isCode || /\.test\.ts$|\/test-|\/test(?:s|ing)\//.test(path)) continue;
    const text = read(path);
    const calls = text.match(CALL) ?? [];
    const safe = OWN_RM.test(text) ? calls.filter((call) => call.startsWith('rm(')).length : 0;
    const raw = calls.length - safe + (text.match(COMMAND) ?? []).length;
    if (safe > 0) inDaemon[path.replace('packages/agent/src/', '')] = safe;
    const treeCalls = text.match(TREE_CALL)?.length;
    if (treeCalls !== undefined) trees[path.replace('packages/agent/src/', '')] = treeCalls;
    if (raw > 0) elsewhere[path] = raw;
  }
  t.same(inDaemon, listed(IN_DAEMON), 'where others may have files, use clearDirectory of base/set-aside.ts');
  t.same(trees, listed(TREES), 'where others may have files, set them aside');
  t.same(elsewhere, listed(ELSEWHERE), 'use rm of base/disk.ts');
});

t.test('the usual spellings are found', async (t) => {
  const commands = ['rm -f -R x', 'rm --recursive x', "['rm', '-fr', x]", "zfs('destroy', '-r', x)", 'find x -delete'];
  for (const text of commands) t.equal(text.match(COMMAND)?.length, 1, text);
});
