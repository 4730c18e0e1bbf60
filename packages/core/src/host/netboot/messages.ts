/**
 * The messages between an installer and a boot server. The installer reports every few seconds, and the server answers.
 */

import { z } from 'zod';
import type { NetbootCommand } from '../../machine/netboot/commands.ts';
import { installBlocker, installOfPeer } from '../../machine/netboot/install.ts';
import type { ClusterState } from '../../machine/state/state.ts';
import type { Token } from '../../model/cluster/cluster.ts';
import { bareMachineSchema } from '../../model/host/hardware.ts';
import { builtInstallSchema, installSchema, isInstalling } from '../../model/netboot/install.ts';

/** The report of an installer. Its connection proves its key. */
export const installerReportSchema = z.object({
  machine: bareMachineSchema,
  /** The step that the installer asks the server to record in the log, for the order with this `createdIndex`. */
  wants: z
    .object({ createdIndex: z.int(), step: z.enum(['writing', 'installed', 'failed']), message: z.string().max(1024) })
    .optional(),
});
export type InstallerReport = z.infer<typeof installerReportSchema>;

const { name, createdIndex, layout, wipe, step } = installSchema.shape;

/** The answer. It is empty for a key that nobody has accepted. */
export const installerAnswerSchema = z.object({
  order: z.object({ name, createdIndex, layout, wipe, step, built: builtInstallSchema }).optional(),
  /**
   * The permission to write, with the join token and the files in base64. It is sent only after the log has recorded
   * it.
   */
  grant: z.object({ token: z.string(), files: z.record(z.string(), z.string()) }).optional(),
});
/** The answer of a boot server. */
export type InstallerAnswer = z.infer<typeof installerAnswerSchema>;
/** What an installer must do: the install that a boot server assigns to it. */
export type InstallOrder = NonNullable<InstallerAnswer['order']>;

/**
 * Returns this boot server's order for the installer with the key `peerId`. An order alone allows no write, so the
 * state may be stale.
 */
export function orderFor(state: ClusterState, hostId: number, peerId: string): InstallOrder | undefined {
  const install = installOfPeer(state, peerId);
  if (install?.hostId !== hostId || install.built === undefined || installBlocker(state, install)) return undefined;
  const { name, createdIndex, layout, wipe, step, built } = install;
  return { name, createdIndex, layout, wipe, step, built };
}

/**
 * Returns the command that records an installer's report. Undefined if the report has no news, or its key belongs to no
 * accepted install.
 */
export function commandForInstaller(
  state: ClusterState,
  peerId: string,
  { wants }: InstallerReport,
  newToken: () => Pick<Token, 'id' | 'secretHash'>,
): NetbootCommand<'installReport'> | undefined {
  const install = installOfPeer(state, peerId);
  if (install === undefined || install.createdIndex !== wants?.createdIndex) return undefined;
  const commandBase = { type: 'installReport', name: install.name, createdIndex: install.createdIndex } as const;
  const { step, message } = wants;
  // Record `installed` only once, and only if the log has allowed the installer to write.
  if (step === 'installed')
    return install.step === step || !install.hasWritten ? undefined : { ...commandBase, report: { step } };
  if (!isInstalling(install)) return undefined;
  return { ...commandBase, report: step === 'failed' ? { step, message } : { step, ...newToken() } };
}
