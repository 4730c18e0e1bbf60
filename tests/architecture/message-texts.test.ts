/** No text of a message decides anything, because its wording may change. Codes do. */
import t from 'tap';
import { allFiles, read, withoutComments } from './sources.ts';

/** Files that read the words of another program, which gives no code. */
const FOREIGN: Readonly<Record<string, readonly string[]>> = {
  Nix: ['nix-build.ts', 'nix-failure.ts', 'nix-output.ts', 'flake/programs.ts', 'configuration.ts'],
  'NixOS, its boot loaders and systemd': ['read-activation.sh', 'boot-loader.ts'],
  ssh: ['ssh-ports.ts'],
  Git: ['git-branch.ts'],
  'qemu-img': ['confine.ts', 'qemu-img.ts'],
  'cloud-init, whose user-data begins with its format': ['boot-rules.ts'],
  ipmitool: ['ipmi.ts'],
  modprobe: ['missing-module.ts'],
  libguestfs: ['guestfish.ts'],
  restic: ['restic-words.ts'],
  'rsync, find, tar and cp on a folder': ['folders/tools.ts'],
  'LVM, ZFS, mkfs and cp': [
    'thin-metadata.ts',
    'thin-store.ts',
    'zfs-store.ts',
    'zpool-health.ts',
    'tool.ts',
    'directory-pool.ts',
    'file-system.ts',
    'held-device.ts',
  ],
  'DRBD and Ceph': ['drbd-engine.ts', 'drbd-loop.ts', 'engine.ts'],
  'iproute2, nftables, dnsmasq and socat': [
    'network/shaping.ts',
    'network-driver.ts',
    'other-firewalls.ts',
    'host-firewall.ts',
    'name-server.ts',
    'guest-port.ts',
  ],
  Linux: ['checks/kernel.ts', 'device-lender.ts', 'board.ts'],
  'Linux and systemd in a guest': ['console-signs.ts'],
  QEMU: ['live/transfers.ts'],
  'TypeScript sources': ['page-script.ts'],
  'npm packages': [
    'storage-error.ts',
    'error-text.ts',
    'policy-check.ts',
    'agent/src/main.ts',
    'cli/src/program.ts',
    'edit-spec.ts',
    'load.ts',
    'profile-file.ts',
  ],
};

/** Files that read texts for which a stored record or a trace has no other field. Another field takes a new format. */
const STORED: Readonly<Record<string, string>> = {
  'hidden-names.ts': 'takes the names of VMs out of stored messages',
  'paces.ts': 'finds the phase of a VM in its events, for the times of a forecast',
  'host/volumes/copies.ts': 'asks whether the status already shows a problem, whatever its words are',
  'viewer/recorder.ts': 'draws the lines of a trace',
  'story.ts': 'chooses the hosts to show for a violation, which may come from a file',
};

/** Files that only lay a text out. */
const SHOWN = ['pages/vm/placement.ts'];

const MESSAGE = String.raw`(?:\b(?:message|problem|problems\[\w+\]|reason|summary|why)|describeError\(\w+\))`;
const METHOD = '(?:includes|startsWith|endsWith|indexOf|match|matchAll|search|split)';
const WORDS = '[a-z]{2} [a-z]{2}';
/** A search in a message, and a search for words in any text. */
const IN_CODE = [
  String.raw`${MESSAGE}\??\.${METHOD}\(`,
  String.raw`\.(?:test|exec)\((?:[\w?]+\.)*${MESSAGE}(?!\.type)`,
  String.raw`(?:\.${METHOD}\(|[!=]== |\bcase )['\x60][^'\x60]*${WORDS}`,
  String.raw`(?:[=(!|&?] ?|return |^\s+)/(?![/*])(?:[^/\\]|\\.)*${WORDS}(?:[^/\\]|\\.)*/[a-z]*(?:[.;,)]|$)`,
].map((source) => new RegExp(source));
/** Words in a pattern of `case`, in a comparison, or for grep. */
const IN_SCRIPT = [
  new RegExp(
    String.raw`(?:^\s*\*?|\bin \*?|\| \*|\bgrep (?:-\S+ )*|\s!?= )['"][^'"$]*${WORDS}[^'"]*['"](?:\*?\)|\*? \|| \]| [^)]*$)`,
  ),
];

function reading(path: string, text: string): string[] {
  const patterns = path.endsWith('.sh') ? IN_SCRIPT : IN_CODE;
  const lines = withoutComments(text).split('\n');
  return lines.flatMap((line, at) =>
    patterns.some((one) => one.test(line)) ? `${path}:${at + 1}: ${line.trim()}` : [],
  );
}

t.test('the rule sees the usual ways to read a message', async (t) => {
  for (const line of [
    "if (error.message.includes('busy')) return;",
    'const isFull = /ENOSPC/.test(describeError(error));',
    "const [cause] = text.split('. To make it fit: ');",
    "if (answer === 'the host has restarted') return;",
    'const NOT_ITS_FAULT = /was aborted|has restarted/;',
  ]) {
    t.equal(reading('a.ts', line).length, 1, line);
  }
  for (const line of [
    "case $reason in *'was aborted'*) exit ;; esac",
    "grep -q 'was aborted' reason",
    '[ "$1" = "was aborted" ]',
  ]) {
    t.equal(reading('a.sh', line).length, 1, line);
  }
  t.same(reading('a.ts', "if (error.code === 'N3X_TIMEOUT') return 'it took too long';"), []);
});

t.test('only the named files read words', async (t) => {
  // Planted bugs quote code.
  const product = /^(?:packages\/\w+\/src|nix)\/(?!mutations\/(?!hunt)).*\.(?:ts|sh)$/;
  const files = allFiles().filter((path) => product.test(path) && !/\.test\.ts$|\/test-[^/]+$/.test(path));
  const named = [...Object.values(FOREIGN).flat(), ...Object.keys(STORED), ...SHOWN];
  const readers = files.filter((path) => reading(path, read(path)).length > 0);
  const others = readers.filter((path) => !named.some((name) => path.endsWith(`/${name}`)));
  t.same(
    others.flatMap((path) => reading(path, read(path))),
    [],
    'give the error or the record a code, and read that',
  );
  t.same(
    named.filter((name) => readers.filter((path) => path.endsWith(`/${name}`)).length !== 1),
    [],
    'each name is one reader',
  );
});
