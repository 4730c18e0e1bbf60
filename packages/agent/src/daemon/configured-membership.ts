/**
 * Joins or creates a cluster as configured, with a join token from a file or with `cluster.init`. A daemon outside any
 * cluster keeps trying until it succeeds. After a `cluster leave`, it neither reuses its old token nor creates a
 * cluster. The only host of a cluster uses a token too, and brings its objects.
 */

import { join } from 'node:path';
import { describeError, ERROR_CODES, type ErrorCode, N3xError } from '@n3x/core/base/errors';
import { parseToken } from '@n3x/core/join/token';
import { clip } from '@n3x/core/machine/state/transaction';
import type { JournalPort } from '@n3x/core/ports/journal';
import { readdir } from '../base/disk.ts';
import { exists } from '../base/files.ts';
import { readSmallText } from '../base/small-file.ts';
import type { AgentConfig } from '../config/config.ts';
import { MARKER_FILE } from '../drivers/microvm/marker.ts';
import { readDeparture } from '../store/departure.ts';
import { installedTokenFile } from '../store/installed.ts';
import type { Standing } from '../transport/standing.ts';

/** The credential in which systemd passes a token; systemd.exec(5), `LoadCredential=`. */
const CREDENTIAL = 'join-token';
/** Placeholder for a missing token, because the unit must provide something. */
const NO_TOKEN = 'none';
const NOT_CREATED_EVENT = 'cluster.notMade';
/** The pause in ms after the first failed attempt. It doubles with each further one, up to the maximum below. */
const FIRST_WAIT_MS = 1_000;
const LONGEST_WAIT_MS = 60_000;
/** The pause in ms while waiting for a local file to change. */
const LOCAL_WAIT_MS = 2_000;
/** Longest reason that a host reports to its cluster. */
const PROBLEM_MAX = 512;

/** Refusals that a retry with the same token cannot change. */
const FINAL_REFUSALS: ReadonlySet<ErrorCode> = new Set([
  ERROR_CODES.tokenInvalid,
  ERROR_CODES.tokenUsed,
  ERROR_CODES.tokenExpired,
  ERROR_CODES.identity,
]);

/** The parts of the daemon that this needs. */
export interface JoiningDaemon {
  readonly config: AgentConfig;
  readonly journal: Pick<JournalPort, 'log'>;
  isMember(): boolean;
  /** Whether this member may take its objects into another cluster, or into the one whose id begins like this. */
  mayMerge(clusterPrefix?: string): boolean;
  /** Shows in this member's own cluster why it has not joined the other one. */
  report(problem: string | undefined): void;
  join(token: string): Promise<unknown>;
  init(clusterName: string): Promise<unknown>;
  /**
   * Asks the host at `address` whether it belongs to a cluster, or is configured to create one. Rejects when no host
   * answers.
   */
  ask(address: string): Promise<Standing>;
  /** This host's own addresses. */
  readonly addresses: readonly string[];
  /** Waits for `ms`, or until the daemon stops. */
  sleep(ms: number): Promise<void>;
}

/** A reason why this host cannot join or create a cluster now. */
interface Obstacle {
  /** The name under which it is logged. */
  readonly event: string;
  readonly message: string;
  /** A retry would not help. */
  readonly isFinal: boolean;
  /** A local file must change first. Checking that is cheap, so it is polled without back-off. */
  readonly isLocal?: true;
}

/**
 * Does what the configuration says. Resolves once the host is a member, nothing is left to do, or the signal aborts.
 */
export async function becomeConfiguredMember(applicant: JoiningDaemon, signal: AbortSignal): Promise<void> {
  const { config, journal } = applicant;
  const source = await tokenSource(config, applicant.isMember());
  const isDue = () => !applicant.isMember() || (source !== null && applicant.mayMerge());
  if (source === null && !config.cluster.init) return;
  let lastMessage = '';
  const attempt = source === null ? () => makeCluster(applicant) : joiner(applicant, source);
  for (let wait = FIRST_WAIT_MS; !signal.aborted && isDue(); wait = Math.min(2 * wait, LONGEST_WAIT_MS)) {
    const hindrance = await attempt();
    if (hindrance === null) break;
    const { message, event, isFinal } = hindrance;
    // Log each reason once, even if it repeats.
    if (message !== lastMessage) journal.log(isFinal ? 'error' : 'warn', event, { message });
    if (message !== lastMessage && applicant.isMember()) applicant.report(clip(message, PROBLEM_MAX));
    lastMessage = message;
    if (isFinal) return;
    await applicant.sleep(hindrance.isLocal === true ? LOCAL_WAIT_MS : wait);
  }
  if (lastMessage !== '') applicant.report(undefined);
}

/**
 * Returns the path of the token's file: the one from the installer (unless this host has or had a cluster), the
 * configured one, or systemd's credential. Null without any.
 */
async function tokenSource(config: AgentConfig, isMember: boolean): Promise<string | null> {
  const installed = installedTokenFile(config.dataDir);
  if (!isMember && (await exists(installed)) && (await readDeparture(config.dataDir)) === undefined) return installed;
  if (config.cluster.tokenFile !== null) return config.cluster.tokenFile;
  const credentials = process.env['CREDENTIALS_DIRECTORY'];
  if (credentials === undefined) return null;
  const path = join(credentials, CREDENTIAL);
  return (await exists(path)) ? path : null;
}

/**
 * Returns a function that makes one attempt to join with the token in the file `source`. That file may appear or change
 * later. A member does not wait for that, because its guests run without a token. Null: nothing is left to do.
 */
function joiner(applicant: JoiningDaemon, source: string): () => Promise<Obstacle | null> {
  const event = 'cluster.notJoined';
  // The last token that was refused for good. It is not tried again.
  let refused: { readonly token: string; readonly hindrance: Obstacle } | null = null;
  const waiting = (why: string): Obstacle | null =>
    applicant.isMember() ? null : { event, isFinal: false, isLocal: true, message: `waiting for a join token: ${why}` };
  return async () => {
    let token: string;
    try {
      token = (await readSmallText(source)).trim();
    } catch (error) {
      return waiting(describeError(error));
    }
    if (token === '' || token === NO_TOKEN) return waiting(`${source} contains none`);
    if (token === refused?.token) return refused.hindrance;
    const parsed = parseToken(token);
    if (parsed.ok && applicant.isMember() && !applicant.mayMerge(parsed.token.clusterPrefix)) return null;
    const departure = await readDeparture(applicant.config.dataDir);
    let why: string;
    if (parsed.ok && departure?.joinedWith === parsed.token.id) {
      why = `this host joined cluster ${departure.clusterId} with it, and has left that cluster`;
    } else {
      try {
        await applicant.join(token);
        return null;
      } catch (error) {
        why = describeError(error);
        if (!(error instanceof N3xError && FINAL_REFUSALS.has(error.code)))
          return { event, isFinal: false, message: why };
      }
    }
    const isFinal = applicant.isMember();
    const message = `the token in ${source} is no longer valid: ${why}. Replace it with a new one from "n3xctl token create"${isFinal ? ', and restart n3xd' : ''}`;
    refused = { token, hindrance: { event, isFinal, isLocal: true, message } };
    return refused.hindrance;
  };
}

async function makeCluster(applicant: JoiningDaemon): Promise<Obstacle | null> {
  const hindrance = await whyNotCreate(applicant);
  if (hindrance !== null) return hindrance;
  try {
    await applicant.init(applicant.config.cluster.name);
    return null;
  } catch (error) {
    return { event: NOT_CREATED_EVENT, isFinal: false, message: describeError(error) };
  }
}

/** Why this host may not create a cluster. Null when nothing suggests that it belongs to an existing one. */
async function whyNotCreate({ config, addresses, ask }: JoiningDaemon): Promise<Obstacle | null> {
  const finalObstacle = (why: string): Obstacle => {
    const message = `${why}: join it with a token, or create another cluster with "n3xctl cluster init"`;
    return { event: NOT_CREATED_EVENT, isFinal: true, message };
  };
  const temporaryObstacle = (message: string): Obstacle => ({ event: NOT_CREATED_EVENT, isFinal: false, message });
  const departure = await readDeparture(config.dataDir);
  if (departure !== undefined) return finalObstacle(`this host has left cluster ${departure.clusterId}`);
  const leftover = await findLeftover(config);
  if (leftover !== undefined)
    return finalObstacle(`${leftover} is from a cluster that this host belonged to before its reinstallation`);
  for (const address of config.cluster.others) {
    if (addresses.includes(address)) continue;
    const answer = await ask(address).catch((error: unknown) => describeError(error));
    if (typeof answer === 'string') {
      return temporaryObstacle(`waiting for the host at ${address}, which may already belong to a cluster: ${answer}`);
    }
    const { member, founds } = answer;
    if (member)
      return temporaryObstacle(
        `the host at ${address} already belongs to a cluster: join it with a token created there`,
      );
    if (founds)
      return temporaryObstacle(
        `the host at ${address} is configured to create a cluster too: set cluster.init on only one host`,
      );
  }
  return null;
}

/**
 * Returns the path of a file that n3x writes into the directory of each VM or volume, if this host has one. On a host
 * without a cluster, it shows an earlier membership, for example before a reinstallation.
 */
export async function findLeftover(config: AgentConfig): Promise<string | undefined> {
  const places = [
    { directory: config.microvm.stateDir, file: MARKER_FILE },
    ...(config.settings.pools ?? []).map(({ path }) => ({ directory: path, file: 'stamp.json' })),
  ];
  for (const { directory, file } of places) {
    for (const name of await readdir(directory).catch(() => [])) {
      const path = join(directory, name, file);
      if (await exists(path)) return path;
    }
  }
  return undefined;
}
