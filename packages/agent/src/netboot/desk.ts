/**
 * The desk is the part of a boot server that takes the reports of installers, and answers with install orders, join
 * tokens and store paths.
 */

import { randomBytes } from 'node:crypto';
import type { Duplex } from 'node:stream';
import { describeError } from '@n3x/core/base/errors';
import {
  commandForInstaller,
  type InstallerAnswer,
  type InstallerReport,
  orderFor,
} from '@n3x/core/host/netboot/messages';
import { encodeToken, makeToken, TOKEN_RANDOM_BYTES } from '@n3x/core/join/token';
import { installOfPeer } from '@n3x/core/machine/netboot/install';
import { isInstalling } from '@n3x/core/model/netboot/install';
import { serveStore } from '../nix/store-exchange.ts';
import { codeOfKey, type InstallerHandler } from '../transport/installer-link.ts';
import { hashTokenSecret } from '../transport/join-server.ts';
import type { BootServerHost } from './host.ts';
import { MachineSightings } from './sightings.ts';

/** Any machine may report, but only one whose key was accepted for an install gets a non-empty answer. */
export class Desk implements InstallerHandler {
  readonly sightings = new MachineSightings((peerId) => this.isAccepted(peerId));
  readonly #host: BootServerHost;

  constructor(host: BootServerHost) {
    this.#host = host;
  }

  isAccepted(peerId: string): boolean {
    return installOfPeer(this.#host.state(), peerId)?.hostId === this.#host.hostId;
  }

  async answer(report: InstallerReport, peerId: string, address: string): Promise<InstallerAnswer> {
    const { name: server, hostId, journal } = this.#host;
    this.sightings.add({ ...report.machine, code: codeOfKey(peerId), peerId, address, server }, performance.now());
    if (!this.isAccepted(peerId)) return {};
    this.#host.deliver({ type: 'installerHeard', peerId });
    const grant = await this.#record(report, peerId).catch((error: unknown) => {
      // The installer asks again.
      journal.log('warn', 'install.notRecorded', { peerId, message: describeError(error) });
      return undefined;
    });
    return { order: orderFor(this.#host.state(), hostId, peerId), grant };
  }

  serveStore(duplex: Duplex, peerId: string): void {
    const mayServe = (path: string): boolean => {
      const install = installOfPeer(this.#host.state(), peerId);
      return install !== undefined && isInstalling(install) && Object.values(install.built ?? {}).includes(path);
    };
    void serveStore(duplex, { nix: this.#host.nix(), directory: this.#host.dataDir, mayServe });
  }

  /**
   * Records the installer's progress in the log, if the report calls for it. Returns the grant, a join token and the
   * secret files, if the command stored the new token.
   */
  async #record(report: InstallerReport, peerId: string): Promise<InstallerAnswer['grant']> {
    const host = this.#host;
    const token = makeToken(randomBytes(TOKEN_RANDOM_BYTES), host.state().cluster?.id ?? '', host.tokenAddresses());
    const command = commandForInstaller(host.state(), peerId, report, () => ({
      id: token.id,
      secretHash: hashTokenSecret(token.secret),
    }));
    if (command === undefined) return undefined;
    let files: Record<string, string> = {};
    try {
      if (command.report.step === 'writing') files = await this.#secretFiles(peerId);
    } catch (error) {
      await host.command({ ...command, report: { step: 'failed', message: describeError(error).slice(0, 1024) } });
      return undefined;
    }
    const { values } = await host.command(command);
    return values?.['tokenId'] === token.id ? { token: encodeToken(token), files } : undefined;
  }

  /** Decrypts the secrets that the install writes to the new host. Returns them in base64, by path. */
  async #secretFiles(peerId: string): Promise<Record<string, string>> {
    const state = this.#host.state();
    const files: Record<string, string> = {};
    for (const [path, name] of Object.entries(installOfPeer(state, peerId)?.files ?? {})) {
      const secret = state.table('secret').get(name);
      if (secret === undefined) throw new Error(`the secret ${name} was deleted meanwhile`);
      files[path] = (await this.#host.reveal(secret)).toString('base64');
    }
    return files;
  }
}
