/** What a configuration of the double can say. Everything is optional: `{}` is a host of the lab with n3xd on it. */
import { z } from 'zod';

/**
 * How a system misbehaves:
 * - `no-evaluation`, `no-build`: the configuration has an error; its build fails
 * - `locked`: another switch holds the lock for a minute when this one begins, once for each boot
 * - `loader-full`: the boot loader cannot be installed
 * - `hangs-before`: its activation script never ends, so the host never counts as switched
 * - `hangs-after`: the host counts as switched, and one of its units never finishes starting
 * - `activation-fails`: a part of the activation script fails
 * - `unit-fails`, `unit-fails-later`: one of its units fails immediately, or after 20 s
 * - `no-network`: its settings leave the host without an address
 * - `no-network-after-boot`: the same, but only once it has booted
 * - `no-bus`, `no-logind`: it has no D-Bus, or no logind
 * - `no-daemon`: it has no n3xd
 * - `daemon-fails`: its n3xd ends immediately, each time
 * - `no-boot`: its kernel panics, and the host starts again
 * - `hangs-at-boot`: it boots no further than its kernel
 */
export const faultSchema = z.enum([
  ...['no-evaluation', 'no-build', 'locked', 'loader-full', 'hangs-before', 'hangs-after', 'activation-fails'],
  ...['unit-fails', 'unit-fails-later', 'no-network', 'no-network-after-boot', 'no-daemon', 'daemon-fails'],
  ...['no-boot', 'hangs-at-boot', 'no-bus', 'no-logind'],
] as const);
/** A way to misbehave. */
export type Fault = z.infer<typeof faultSchema>;

/** Boot loaders that a host can have. */
export const LOADERS = ['systemd-boot', 'grub'] as const;
/** A boot loader. */
export type LoaderName = (typeof LOADERS)[number];

const texts = z.record(z.string(), z.string());

/** One host's configuration. */
export const settingsSchema = z.strictObject({
  /** Version in the name of the store path. */
  label: z.string().optional(),
  /** `26.05` unless set. Before 26.05 the host has the classic nixos-rebuild and no switch inhibitors. */
  release: z.string().optional(),
  /** Version of the kernel. */
  kernel: z.string().optional(),
  kernelParams: z.array(z.string()).optional(),
  /** Version of systemd. */
  systemd: z.string().optional(),
  /**
   * Text of further unit files, by name. `null` removes a unit that every host has. `[Install] WantedBy=` works,
   * and so do drop-ins, as `NAME.d/overrides.conf`.
   */
  units: z.record(z.string(), z.string().nullable()).optional(),
  /** Text of the unit files of users, by name. */
  userUnits: texts.optional(),
  /** Lines of /etc/fstab, by mount point. In a container, systemd ignores those with a device in /dev. */
  fileSystems: z
    .record(z.string(), z.strictObject({ device: z.string(), fsType: z.string(), options: z.array(z.string()) }))
    .optional(),
  /** Further settings of systemd's `[Manager]`. */
  manager: texts.optional(),
  /** Text of further files below /etc. */
  etc: texts.optional(),
  /** Versions of packages that the system contains, by name. */
  packages: texts.optional(),
  /** Store paths of systems that are built already, by their names in `specialisation`. They get no entries in the boot menu. */
  specialisations: texts.optional(),
  /** `system.switch.inhibitors`. */
  inhibitors: texts.optional(),
  /** A system with another one cannot be switched to without a reboot: exit code 100. */
  initInterface: z.string().optional(),
  /** Shell commands that run on activation. */
  activation: z.string().optional(),
  /** Shell commands that must succeed before a switch begins. They get the system and the action. */
  check: z.string().optional(),
  /** The boot loader, `systemd-boot` unless set. */
  loader: z.enum(LOADERS).optional(),
  /** `boot.loader.grub.device`, for a machine with a BIOS. */
  grubDevice: z.string().optional(),
  /** Whether it boots from the network. It then has no boot loader. */
  netboots: z.boolean().optional(),
  /** `configurationLimit` of the boot loader. */
  configurationLimit: z.int().min(1).optional(),
  /** `boot.loader.efi.canTouchEfiVariables`, true unless set. */
  canTouchEfiVariables: z.boolean().optional(),
  /** `boot.loader.systemd-boot.bootCounting.tries`, for machines. Without it, boots are not counted. */
  bootCounting: z.int().min(1).optional(),
  /** Exit code of every switch to this system. */
  exitCode: z.int().min(0).max(255).optional(),
  faults: z.array(faultSchema).optional(),
});
/** One host's configuration. */
export type Settings = z.infer<typeof settingsSchema>;

/** What all configurations of a lab have in common. */
export interface Base {
  /** Nix's name for the processor and system. */
  readonly system: string;
  /** Where the double and Node are on a host. */
  readonly tools: string;
  readonly node: string;
  /** Unit files by their path below /etc/systemd/system, with `@name@` for the host's name. */
  readonly units: Readonly<Record<string, string>>;
  /** Links by the same paths. */
  readonly links: Readonly<Record<string, string>>;
  /** Files below /etc, with `@name@` for the host's name. */
  readonly etc: Readonly<Record<string, string>>;
  /** What machines boot. Containers have no separate kernel. */
  readonly machine?: MachineBoot;
}

/** How a machine boots: with firmware, a real boot loader, and a kernel. */
export interface MachineBoot {
  /** Files on the host that every kernel package and initrd is a copy of. */
  readonly kernel: string;
  readonly initrd: string;
  readonly kernelParams: readonly string[];
}

/** The settings as the flake hands them to the build. */
export interface BuildSettings extends Settings {
  readonly name: string;
  readonly release: string;
  readonly label: string;
  readonly kernel: string;
  /** Store paths of the parts that are links in a system. */
  readonly parts: Readonly<Record<string, string>>;
  /** Whether the host is a machine, which has a real boot loader. */
  readonly isMachine?: boolean;
}
