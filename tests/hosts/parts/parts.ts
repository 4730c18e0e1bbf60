/** The optional parts of a VM: how a VM gets each, and how to tell that its guest still has it. */
import { PACKAGE } from '../host-root.ts';
import { NAS, type Site } from './site.ts';

export interface Part {
  /** The fields of the spec that it stands for. */
  readonly fields: readonly string[];
  /** Runs before the VM exists, and returns its flags for `vm create`. */
  readonly prepare?: (site: Site) => Promise<string>;
  /** Runs once the guest is up. */
  readonly add?: (site: Site, vm: string) => Promise<unknown>;
  /** Scripts that store a word in the part, and print it. `isSaved`: snapshots and exports have it. */
  readonly data?: { readonly write: (word: string) => string; readonly read: string; readonly isSaved: boolean };
  /** Set if backups lack its data. A restore in place leaves that alone, and a restored copy has none. */
  readonly isExcluded?: true;
  /** A script that prints what must never change in this VM, and must differ in a clone. */
  readonly identity?: string;
  /** Shows the part in one line, and what that must match. */
  readonly look?: (site: Site, vm: string) => Promise<string>;
  readonly shows?: RegExp;
  /** Set if a clone, an import or a restored copy goes without it. */
  readonly staysWithOriginal?: true;
  /** Set if only a clone goes without it. */
  readonly isNotCloned?: true;
}

const inGuest = (script: string) => (site: Site, vm: string) => site.ask(vm, script);
const ofRecord = (site: Site, vm: string) => site.vm(vm).then(JSON.stringify);

function inDirectory(path: string, isSaved = true): NonNullable<Part['data']> {
  return { write: (word) => `echo ${word} >${path}/word`, read: `cat ${path}/word`, isSaved };
}

/** Sends a command to the TPM, and prints its answer. The TPM 2.0 library, part 3, has the commands. */
const tpm = (hex: string) => `(exec 3<>/dev/tpm0; echo ${hex} | xxd -r -p >&3; dd bs=4096 count=1 <&3 2>/dev/null)`;
/** They work on an index of 16 bytes, with the owner's empty password. */
const PASSWORD = '00000009400000090000000000';
const NV_DEFINE_SPACE = `80020000002d0000012a40000001${PASSWORD}0000000e01500001000b0002000200000010`;
const NV_READ = `8002000000230000014e4000000101500001${PASSWORD}00100000`;
const nvWrite = (word: string) =>
  `800200000033000001374000000101500001${PASSWORD}0010${Buffer.from(word.padEnd(16)).toString('hex')}0000`;

const VARIABLES = '/sys/firmware/efi/efivars';
const VENDOR = '7c2f0b9e-5d41-4a36-9e58-3b1a6c0d84f2';

const OWN_DISK = '{ microvm.volumes = [ { image = "own.img"; mountPoint = "/own"; size = 32; } ]; }';

/** By name. */
export const PARTS = {
  volume: {
    fields: ['source.volumes'],
    prepare: async () => '--volume data:32M:/data --volume bare:16M',
    data: inDirectory('/data'),
  },
  'excluded volume': {
    fields: [],
    prepare: async () => '--volume media:16M:/media',
    add: (site, vm) => site.ctl(`volume set ${vm}/media --no-backup`),
    data: { ...inDirectory('/media'), read: 'cat /media/word 2>/dev/null || echo none' },
    isExcluded: true,
    look: ofRecord,
    shows: /"backup":false/,
    staysWithOriginal: true,
  },
  'own disk': {
    fields: ['source.modules'],
    prepare: (site) => site.sh(`echo '${OWN_DISK}' >${NAS}/own.nix; echo --module ${NAS}/own.nix`),
    data: inDirectory('/own'),
  },
  'boot disk': {
    fields: ['source.boot.order'],
    prepare: (site) =>
      site.sh(`sh ${PACKAGE}/lib/n3x/examples/tiny-image/make.sh ${NAS}/tiny >&2
        echo --image ${NAS}/tiny/disk.raw --disk 256M --ready console:n3x-guest-ready --ready-timeout 5m`),
    data: inDirectory('/data'),
  },
  'UEFI variables': {
    fields: ['source.boot.firmware'],
    // Linux lets nobody change a variable, so each word is the name of a new one. Its first four bytes make it last.
    data: {
      write: (word) => `printf '\\7\\0\\0\\0x' >${VARIABLES}/${word}-${VENDOR}`,
      read: `ls ${VARIABLES} | sed -n 's/-${VENDOR}//p' | sort -k 1.5n | tail -n 1`,
      isSaved: true,
    },
  },
  seed: {
    fields: ['source.boot.cloudInit', 'source.boot.uuid'],
    look: async (site, vm) => String((await site.ask(vm, 'hostname')) === vm),
    shows: /^true$/,
    identity: `grep -o 'instance-id[^,]*' /seed/meta-data | tr -d ' '; cat /sys/class/dmi/id/product_uuid`,
  },
  share: {
    fields: ['source.shares'],
    prepare: async (site) => {
      await site.sh(`mkdir ${NAS}/films`);
      for (const { name } of site.lab.hosts) await site.ctl(`device add films --host ${name} --folder ${NAS}/films`);
      return '--share films:/films';
    },
    data: inDirectory('/films', false),
  },
  secret: {
    fields: ['secrets'],
    prepare: (site) => site.sh('echo sesame | n3xctl secret set word >&2; echo --secret word'),
    // Past the guest's cache, so that the disk itself must be there.
    look: inGuest('echo 3 >/proc/sys/vm/drop_caches; for d in /dev/vd?; do tar -xOf $d word 2>/dev/null; done'),
    shows: /^sesame$/,
  },
  'two networks': {
    fields: ['source.interfaces'],
    prepare: async (site) => {
      await site.ctl('network create front --ipv4 10.7.0.0/24 --vxlan auto --wait');
      await site.ctl('network create back --ipv4 10.8.0.0/24 --vxlan auto --wait');
      return '--net network=front --net network=back';
    },
    look: inGuest('for n in 7 8; do ping -c 1 -w 60 10.$n.0.1 >/dev/null && echo $n; done'),
    shows: /^7 8$/,
    identity: 'cat /sys/class/net/eth?/address',
  },
  'forwarded port': {
    fields: ['source.forwards'],
    prepare: async () => '--forward 80',
    look: async (site, vm) => {
      const host = await site.hostOf(vm);
      const url = `http://${await host.address()}:${(await site.vm(vm)).allocation.hostPorts[0]}/metadata.json`;
      const get = `for try in $(seq 30); do ! timeout 3 busybox wget -Y off -qO- ${url} || break; sleep 1; done`;
      return String((await site.sh(get, await site.otherHost(vm))).includes(`"name":"${vm}"`));
    },
    shows: /^true$/,
    staysWithOriginal: true,
  },
  TPM: {
    fields: ['source.boot.tpm'],
    prepare: async () => '--tpm',
    add: inGuest(`${tpm(NV_DEFINE_SPACE)} >/dev/null`),
    data: {
      write: (word) => `${tpm(nvWrite(word))} >/dev/null`,
      read: `${tpm(NV_READ)} | head -c 32 | tail -c 16 | tr -d ' '`,
      isSaved: true,
    },
  },
  'CD-ROM': {
    fields: ['source.boot.cdroms'],
    prepare: async () => `--iso ${NAS}/tiny/installer.iso`,
    // The guest's kernel has no driver for the drive, so its QEMU is asked.
    look: async (site, vm) =>
      site.sh(`ls -l /proc/${(await site.vm(vm)).status.pid}/fd | grep -c /images/`, await site.hostOf(vm)),
    shows: /^1$/m,
  },
  replica: {
    fields: ['maxLossSeconds', 'failover'],
    prepare: async () => '--max-loss 10m',
    look: ofRecord,
    shows: /"maxLossSeconds":600/,
    staysWithOriginal: true,
  },
  'start order': {
    fields: ['after', 'afterTimeoutSeconds'],
    prepare: async (site) => {
      await site.ctl('vm create base --memory 128M --no-ssh --stop-timeout 1s --wait');
      return '--after base';
    },
    look: ofRecord,
    shows: /"after":\["base"\]/,
    staysWithOriginal: true,
  },
  reservation: {
    fields: ['reserve'],
    prepare: async () => '--reserve',
    look: ofRecord,
    shows: /"reserve":true/,
  },
  notes: {
    fields: [],
    add: (site, vm) => site.ctl(`vm annotate ${vm} owner=ops`),
    look: ofRecord,
    shows: /"owner":"ops"/,
    isNotCloned: true,
  },
  protection: {
    fields: [],
    add: (site, vm) => site.ctl(`vm protect ${vm}`),
    look: ofRecord,
    shows: /"protected":true/,
    staysWithOriginal: true,
  },
  set: {
    fields: ['labels'],
    prepare: async () => '--count 1',
    look: ofRecord,
    shows: /"memberOf":/,
    staysWithOriginal: true,
  },
} as const satisfies Record<string, Part>;

export type PartName = keyof typeof PARTS;

/** The other fields of a spec, by the reason why they are no part. A new field belongs here or to a part. */
export const OTHER_FIELDS: Readonly<Record<string, readonly string[]>> = {
  'every VM has it': ['source.kind', 'vcpu', 'memoryMib', 'source.hardware', 'source.nixpkgs', 'source.microvm'],
  'tests/hosts/own-data takes a flake through its verbs': [
    'source.ref',
    'source.attribute',
    'source.networks',
    'sharedStorage',
    'backupExclude',
    'disposable',
  ],
  'tests/hosts/deploys takes a guest that its host has built through its verbs': ['source.prebuilt'],
  'tests/hosts/carried-secrets takes its files through a move, a deploy and a failover': ['carrySecrets'],
  'tests/e2e/switching.test.ts takes a switched guest through a live migration and a failover': ['switch'],
  'it is a firewall rule, which the host of the VM derives from the spec': ['hostAccess'],
  'the lab has no other hypervisor, no device and no KVM': [
    'source.hypervisor',
    'source.devices',
    'cpu',
    'placement.emulate',
  ],
  'it is a word on the command line of QEMU, with no file or state of its own': [
    'source.diskCache',
    'source.diskMibPerSecond',
    'source.diskIops',
    'source.boot.os',
    'source.boot.machine',
    'source.boot.diskBus',
    'source.boot.nic',
    'source.boot.netQueues',
  ],
  'it is a text in the seed or the settings, which each start writes anew': [
    'source.sshKeys',
    'source.boot.userData',
    'source.boot.passwordHash',
  ],
  'only the cluster reads it, and the simulator checks that': [
    'readiness',
    'readyTimeoutSeconds',
    'health',
    'restart',
    'stopTimeoutSeconds',
    'priority',
    'hostLossGraceSeconds',
    'placement.host',
    'placement.requireLabels',
    'placement.system',
    'placement.features',
    'placement.near',
    'placement.apart',
    'placement.limits',
    'placement.strategy',
    'placement.prefer',
    'placement.spread',
    'placement.pack',
    'placement.costWeight',
  ],
};
