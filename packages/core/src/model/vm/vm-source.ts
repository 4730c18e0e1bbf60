/**
 * The schemas for the source of a VM's guest: a flake of the user's, or an inline description for which n3x writes the
 * flake.
 */

import { z } from 'zod';
import { deviceNameSchema, FUNCTIONS_MAX } from '../device/device.ts';
import { attributeSchema, flakeRefSchema, nameSchema } from '../names.ts';
import { macProblem } from '../network/mac.ts';
import { networkChoiceSchema } from '../network/vm-address.ts';
import { since } from '../since.ts';
import { SSH_KEYS_MAX } from '../user/ssh-key.ts';
import { sshKeySchema } from '../user/ssh-key-schema.ts';
import { diskFileSystemSchema, volumeSizeSchema, volumeUidSchema } from '../volume/volume.ts';
import { bootSchema, diskBusSchema, imageRefSchema } from './boot.ts';
import { machineVolumes } from './boot-limits.ts';
import { type Evaluated, evaluatedSchema } from './revision.ts';
import { diskSettingFields, hardwareRevisionSchema } from './vm-io.ts';

/** Hypervisors that microvm.nix supports on Linux. */
export const hypervisorSchema = z.enum([
  'qemu',
  'cloud-hypervisor',
  'firecracker',
  'crosvm',
  'kvmtool',
  'stratovirt',
  'alioth',
]);

/** Hypervisors that microvm.nix supports on Linux. */
export type Hypervisor = z.infer<typeof hypervisorSchema>;

/** A disk of the guest (`microvm.volumes`). Its image is created once, when the VM first comes to a host. */
export const volumeSchema = z.strictObject({
  name: nameSchema,
  sizeMib: volumeSizeSchema,
  /** Where the guest mounts it. Absent: the guest sees the disk but does not mount it. */
  mountPoint: z
    .string()
    .regex(/^\/[^\s"'`$\\]*$/, 'a mount point is an absolute path without spaces, quotes, $ or backslashes')
    .max(255)
    .optional(),
  fsType: diskFileSystemSchema.default('ext4'),
  /** Pool on its host that holds the image; the default pool when absent. */
  pool: nameSchema.optional(),
  /** Whether it is kept when the VM is deleted. */
  keep: z.boolean().optional(),
  /** Uid of an existing volume without a VM to use here. Its size, file system and pool stay as they are. */
  from: volumeUidSchema.optional(),
  /** The image that it begins as a copy of. Only with `boot`. Its file system is then `none`. */
  image: imageRefSchema.optional(),
  /** The controller that the disk is attached to. Only with `boot`. Default: `boot.diskBus`. */
  bus: diskBusSchema.optional(),
});

/** Maximum number of volumes of one VM. */
export const VOLUMES_MAX = 16;

/** A disk of the guest. */
export type Volume = z.infer<typeof volumeSchema>;

const interfaceNameSchema = z
  .string()
  .regex(/^[A-Za-z0-9._-]{1,15}$/, 'an interface name is 1 to 15 characters from A-Z a-z 0-9 . _ -');

/** The network that an interface is on. Without one, n3x gives it no address. */
const networkFields = networkChoiceSchema.partial().shape;

/** The guest's MAC, unique in the cluster. Absent: the cluster allocates one. */
const mac = z
  .string()
  .superRefine((text, context) => {
    const message = macProblem(text);
    if (message !== undefined) context.addIssue({ code: 'custom', message });
  })
  .optional();

/** A network interface (`microvm.interfaces`). The cluster allocates its tap name and addresses. */
export const interfaceSchema = z.discriminatedUnion('type', [
  z.strictObject({ type: z.literal('user'), mac }),
  z.strictObject({
    type: z.literal('tap'),
    ...networkFields,
    /**
     * The host routes the addresses to this tap, and nothing else is on its segment. Absent: the host only creates the
     * tap.
     */
    routed: z.literal(true).optional(),
    mac,
  }),
  z.strictObject({ type: z.literal('bridge'), bridge: interfaceNameSchema, ...networkFields, mac }),
  z.strictObject({
    type: z.literal('macvtap'),
    link: interfaceNameSchema,
    ...networkFields,
    mode: z.enum(['bridge', 'private', 'vepa', 'passthru']).default('bridge'),
    mac,
  }),
]);

/** Maximum number of interfaces of one VM. */
export const INTERFACES_MAX = 8;

/** A network interface. */
export type Interface = z.infer<typeof interfaceSchema>;

/** A port of TCP or UDP. */
export const portSchema = z.int().min(1).max(65_535);

/** A host port that is forwarded to the guest through user networking. Without `hostPort` the cluster allocates one. */
export const forwardSchema = z.strictObject({
  protocol: z.enum(['tcp', 'udp']).default('tcp'),
  hostPort: portSchema.optional(),
  guestPort: portSchema,
  /** This port of the cluster's virtual IP also leads to the guest, on any host. Unique in the cluster. */
  clusterPort: portSchema.optional(),
});

/** A host port that is forwarded to the guest. */
export type Forward = z.infer<typeof forwardSchema>;

/** A NixOS module for the guest: inline text, or an output of another flake. */
export const guestModuleSchema = z.discriminatedUnion('kind', [
  z.strictObject({ kind: z.literal('text'), name: z.string().min(1).max(128), text: z.string().min(1).max(65_536) }),
  z.strictObject({ kind: z.literal('flake'), ref: flakeRefSchema, attribute: attributeSchema }),
]);

/** A NixOS module for the guest. */
export type GuestModule = z.infer<typeof guestModuleSchema>;

/** A guest defined by the user's own flake. `flake-attribute.ts` has the forms of `attribute`. */
export const flakeSourceSchema = z.strictObject({
  kind: z.literal('flake'),
  ref: flakeRefSchema,
  attribute: attributeSchema,
  /** Addresses to reserve for it. Its own configuration must use them. */
  networks: z.array(networkChoiceSchema).max(8).optional(),
  /**
   * Set if a host's configuration has built and evaluated the guest. `ref` is then the store path of its runner, and no
   * host needs a flake.
   */
  prebuilt: since(9, 'refuse', evaluatedSchema.optional()),
});

/** Whether a host's configuration has built the guest. */
export function isPrebuilt(source: { readonly kind: string; readonly prebuilt?: Evaluated | undefined }): boolean {
  return source.prebuilt !== undefined;
}

const shareSchema = z.strictObject({
  name: deviceNameSchema,
  mountPoint: volumeSchema.shape.mountPoint.unwrap().regex(/[^/.]/, 'a share cannot be the root of its guest'),
});

/** What is wrong with the devices and shares of a source. */
function devicesProblem(source: {
  hypervisor: string;
  volumes: Volume[];
  devices?: string[] | undefined;
  shares?: z.infer<typeof shareSchema>[] | undefined;
}): string | undefined {
  const { hypervisor, volumes, devices = [], shares = [] } = source;
  const names = [...devices, ...shares.map(({ name }) => name)];
  if (names.length === 0) return undefined;
  if (hypervisor !== 'qemu') return `n3x gives devices and shares only to qemu, not to ${hypervisor}`;
  if (new Set(names).size < names.length) return 'a device is named twice';
  const clashingShare = shares.find((one) =>
    [...volumes, ...shares].some((other) => other !== one && other.mountPoint === one.mountPoint),
  );
  return clashingShare && `something else is mounted at ${clashingShare.mountPoint} too`;
}

/** A guest described inline. n3x writes its flake, or with `boot` its runner. */
export const inlineSourceSchema = z
  .strictObject({
    kind: z.literal('inline'),
    hypervisor: hypervisorSchema.default('qemu'),
    volumes: z.array(volumeSchema).max(VOLUMES_MAX).default([]),
    interfaces: z.array(interfaceSchema).max(INTERFACES_MAX).default([]),
    forwards: z.array(forwardSchema).max(32).default([]),
    modules: z.array(guestModuleSchema).max(16).default([]),
    /** PCI and USB devices, by their names in the cluster. */
    devices: z.array(deviceNameSchema).min(1).max(FUNCTIONS_MAX).optional(),
    /** Folders of its host, by the names of their devices. */
    shares: z.array(shareSchema).min(1).max(FUNCTIONS_MAX).optional(),
    /** Keys that may log in as root by ssh. Absent: n3x adds no ssh server to the guest. */
    sshKeys: z.array(sshKeySchema).min(1).max(SSH_KEYS_MAX).optional(),
    /** Flake references that override those in the host's configuration. */
    nixpkgs: flakeRefSchema.optional(),
    microvm: flakeRefSchema.optional(),
    /** The revision of its virtual hardware. Default: the revision that the VM was created with. */
    hardware: hardwareRevisionSchema.optional(),
    ...diskSettingFields,
    /** Set for an image-based VM. The volumes of its firmware and TPM are added if they are missing. */
    boot: bootSchema.optional(),
  })
  .overwrite((source) => {
    const { boot } = source;
    if (boot === undefined) return source;
    const volumes = source.volumes.map((one) => (one.image === undefined ? one : { ...one, fsType: 'none' as const }));
    const missing = machineVolumes(boot)
      .filter(({ name }) => !volumes.some((one) => one.name === name))
      .slice(0, Math.max(0, VOLUMES_MAX - volumes.length));
    // The firmware and TPM volumes get the first disk's `pool` and `keep`, and follow it in the list. Disks that are
    // added later come after them.
    const { pool, keep } = volumes[0] ?? {};
    const added = missing.map((one) => ({ ...one, ...(pool && { pool }), ...(keep && { keep }) }));
    return { ...source, volumes: volumes.toSpliced(1, 0, ...added) };
  })
  .superRefine((source, context) => {
    for (const [position, entry] of source.interfaces.entries()) {
      if (entry.type === 'user' || entry.network !== undefined) continue;
      const needsNetwork =
        entry.ipv4 ?? entry.ipv6 ?? (entry.type === 'tap' && entry.routed ? 'a routed tap' : undefined);
      if (needsNetwork === undefined) continue;
      const message = `${needsNetwork} needs a network: name the network that its address comes from`;
      context.addIssue({ code: 'custom', path: ['interfaces', position, 'network'], message });
    }
    const macs = source.interfaces.flatMap((entry) => entry.mac ?? []);
    if (new Set(macs).size !== macs.length) {
      context.addIssue({ code: 'custom', path: ['interfaces'], message: 'two interfaces have the same MAC' });
    }
    const problem = devicesProblem(source);
    if (problem !== undefined)
      context.addIssue({ code: 'custom', path: [source.shares ? 'shares' : 'devices'], message: problem });
    const names = source.volumes.map((volume) => volume.name);
    if (new Set(names).size !== names.length) {
      context.addIssue({ code: 'custom', path: ['volumes'], message: 'two volumes have the same name' });
    }
    const reusedUids = source.volumes.flatMap((volume) => volume.from ?? []);
    if (new Set(reusedUids).size !== reusedUids.length) {
      context.addIssue({ code: 'custom', path: ['volumes'], message: 'two volumes have the same uid in from' });
    }
    const hasUserNetworking = source.interfaces.some((entry) => entry.type === 'user');
    // Only the cluster knows whether the network of a tap has a VXLAN, VLAN or bridge, so any unrouted tap on a network
    // passes.
    const mayBeLinked = source.interfaces.some(
      (entry) => entry.type === 'tap' && entry.network !== undefined && entry.routed !== true,
    );
    if (source.forwards.length > 0 && !hasUserNetworking && !mayBeLinked) {
      const message = 'forwarded ports need an interface of type user, or a network with --vxlan, --vlan or --bridge';
      context.addIssue({ code: 'custom', path: ['forwards'], message });
    }
    if (hasUserNetworking && !['qemu', 'kvmtool'].includes(source.hypervisor)) {
      context.addIssue({
        code: 'custom',
        path: ['interfaces'],
        message: `${source.hypervisor} has no user networking: use tap or macvtap, or switch to qemu`,
      });
    }
    if (source.forwards.length > 0 && hasUserNetworking && source.hypervisor !== 'qemu') {
      context.addIssue({ code: 'custom', path: ['forwards'], message: 'only qemu forwards ports' });
    }
  });

/** A guest described inline. */
export type InlineSource = z.infer<typeof inlineSourceSchema>;

/** Returns the MACs that a source sets explicitly, instead of having the cluster allocate them. */
export function chosenMacs(source: InlineSource | { readonly kind: 'flake' }): string[] {
  return source.kind === 'inline' ? source.interfaces.flatMap((one) => one.mac ?? []) : [];
}

/** Whether the hypervisor forwards the ports of a VM. Otherwise the host's firewall does. */
export function forwardsItself({ interfaces }: InlineSource): boolean {
  return interfaces.some(({ type }) => type === 'user');
}

/** Returns the `boot` settings of an image-based VM. Undefined if Nix builds its guest. */
export function bootOf(source: InlineSource | { readonly kind: 'flake' }): InlineSource['boot'] {
  return source.kind === 'inline' ? source.boot : undefined;
}
