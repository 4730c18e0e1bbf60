/**
 * Schemas of the commands about installs and boot images. An "install" puts NixOS on a bare machine. During a
 * "discovery", unknown machines that boot from the network get an installer. A "trial boot" starts a host's new system
 * once.
 */

import { z } from 'zod';
import { tokenSchema } from '../../model/cluster/cluster.ts';
import { bareMachineSchema } from '../../model/host/hardware.ts';
import { flakeRefSchema, nameSchema } from '../../model/names.ts';
import { DISCOVERY_MS_MAX, imageHolderSchema } from '../../model/netboot/boot-image.ts';
import { builtInstallSchema, installFields } from '../../model/netboot/install.ts';

const { name, hostId } = installFields;

const installReportSchema = z.discriminatedUnion('step', [
  z.strictObject({ step: z.literal('ready'), built: builtInstallSchema }),
  /**
   * The installer asks for permission to write to the disks, which comes with a join token. If it has missed the
   * answer, it asks again, and gets another token.
   */
  tokenSchema.pick({ id: true, secretHash: true }).extend({ step: z.literal('writing') }),
  z.strictObject({ step: z.literal('installed') }),
  z.strictObject({ step: z.literal('failed'), message: z.string().max(1024) }),
]);
/** The next step of an install. */
export type InstallReport = z.infer<typeof installReportSchema>;

export const NETBOOT_COMMANDS = [
  /**
   * Starts a discovery that lasts `forMs`. `name` is the installer's configuration, and `locked` is `flake` with its
   * revision.
   */
  z.strictObject({
    type: z.literal('discoveryStart'),
    name: nameSchema,
    flake: flakeRefSchema,
    locked: flakeRefSchema,
    forMs: z.int().min(1).max(DISCOVERY_MS_MAX),
  }),
  z.strictObject({ type: z.literal('discoveryStop') }),
  // A boot server (`holder`) reports on the build of an image that was requested at `askedIndex`.
  z.strictObject({ type: z.literal('bootImageReport'), name, askedIndex: z.int(), holder: imageHolderSchema }),
  z.strictObject({ type: z.literal('installAccept'), ...installFields, machine: bareMachineSchema }),
  z.strictObject({ type: z.literal('installCancel'), name }),
  z.strictObject({ type: z.literal('installReport'), name, createdIndex: z.int(), report: installReportSchema }),
  /**
   * A netboot host has armed the guard that rolls a failed update back, and wants its new system at the next boot.
   * `token` identifies its turn in the rollout.
   */
  z.strictObject({ type: z.literal('bootTrialAsk'), hostId, token: z.int() }),
  /** Uses up the trial boot. A boot server may send the new system only if this command succeeds. */
  z.strictObject({ type: z.literal('bootTrialUse'), hostId, token: z.int() }),
] as const;

/** One of these commands. */
export type NetbootCommand<Type> = Extract<z.infer<(typeof NETBOOT_COMMANDS)[number]>, { type: Type }>;
