/** Probes the other hosts, and answers their probes. */
import { join } from 'node:path';
import { COMMAND_FORMATS } from '@n3x/core/machine/command';
import { joinRefusal } from '@n3x/core/machine/host/host';
import { type Identity, identityKey, readIdentity } from '../../../store/identity.ts';
import { announcedAddresses } from '../../../transport/announce.ts';
import { clusterNetwork } from '../../../transport/host-links.ts';
import { createIdentity } from '../../../transport/identity.ts';
import { hashTokenSecret } from '../../../transport/join-server.ts';
import {
  endpointOf,
  type ProbeAnswer,
  type ProbeRequest,
  type ProbeResult,
  Prober,
  tryConnect,
} from '../../../transport/probe.ts';
import { lastBackupAtMs } from './last-backup.ts';
import { identityHashes, type Subject } from './subject.ts';

/** Maximum number of hosts to probe. All voters fit. */
const PEERS_MAX = 8;

interface Target {
  readonly name: string;
  readonly peerId: string;
  readonly addresses: readonly string[];
  /** Whether the cluster knows that it is down. */
  readonly isDown?: boolean;
}

/** Another host, and the result of its probe. */
export type Peer = Target & ProbeResult;

/** The results of all probes. */
export interface Peers {
  readonly isMember: boolean;
  readonly peers: readonly Peer[];
  /** Addresses at which another n3xd has the key of this one. */
  readonly twins: readonly string[];
  /** Addresses that may have such a copy, but whose probe did not finish. */
  readonly suspects: readonly string[];
}

/** The addresses that this host announces, or would announce. */
export function ownAddresses({ running, config: { listen, network } }: Subject): string[] {
  return running?.local.addresses ?? announcedAddresses(listen.announce, listen.addresses, clusterNetwork(network));
}

/**
 * The hosts to probe: those in the join token, or else the other members with the voters first. Without the cluster's
 * state, the members come from the identity file.
 */
function targetsOf({ running, token }: Subject, identity: Identity | undefined): Target[] {
  const unnamed = (peerId: string, addresses: string[]) => ({
    name: endpointOf(addresses[0] ?? '').host,
    peerId,
    addresses,
  });
  if (token !== undefined) {
    const members = [...Map.groupBy(token.addresses, ({ peerId }) => peerId)];
    return members.map(([peerId, all]) =>
      unnamed(
        peerId,
        all.map(({ address }) => address),
      ),
    );
  }
  if (running?.state === undefined)
    return (identity?.cluster?.peers ?? []).map((one) => unnamed(one.peerId, one.addresses));
  return [...running.state.hosts()]
    .filter(
      ({ id, membership, removed }) => id !== running.local.hostId && membership !== 'lost' && removed === undefined,
    )
    .sort((a, b) => Number(b.membership === 'voter') - Number(a.membership === 'voter'))
    .map(({ name, peerId, addresses, reachable }) => ({
      name,
      peerId,
      addresses,
      isDown: running.hasQuorum && !reachable,
    }));
}

/** Probes the other members, or the members in the token. */
export async function probePeers(subject: Subject): Promise<Peers> {
  const { config, token } = subject;
  const path = join(config.dataDir, 'identity.json');
  const stored = await readIdentity(path);
  const isMember = stored?.cluster !== undefined;
  const targets = targetsOf(subject, stored).slice(0, PEERS_MAX);
  if (targets.length === 0) return { isMember, peers: [], twins: [], suspects: [] };
  const self =
    stored === undefined ? await createIdentity() : { peerId: stored.peerId, privateKey: identityKey(stored, path) };
  const addresses = ownAddresses(subject);
  const own = await identityHashes(subject);
  const prober = await Prober.start(
    self,
    token && {
      tokenId: token.id,
      secret: token.secret,
      name: config.name,
      commandFormats: [...COMMAND_FORMATS],
      addresses,
    },
  );
  const searches = new Map<string, Promise<void>>();
  const twins: string[] = [];
  const suspects: string[] = [];
  // Probes an address at which other hosts know this host's key, to find a clone of this host. A daemon there is a
  // clone if its boot id or its data directory differs.
  const lookForClone = async (address: string) => {
    const { hello, port, isCutShort } = await prober.probe(self.peerId, [address]);
    const marks = hello?.marks;
    if (marks !== undefined && (marks.boot !== own.boot || marks.data !== own.data)) twins.push(address);
    if (hello === undefined && (isCutShort || port === 'open')) suspects.push(address);
  };
  const onHello = ({ knownAt = [] }: ProbeAnswer) => {
    for (const address of knownAt) {
      const isNew = !addresses.includes(address) && !searches.has(address);
      if (isNew && searches.size < PEERS_MAX) searches.set(address, lookForClone(address));
    }
  };
  try {
    const peers = await Promise.all(
      targets.map(async (target) => {
        const probed = await prober.probe(target.peerId, target.addresses, onHello);
        const reportedName = subject.running?.state === undefined ? probed.hello?.name : undefined;
        return { ...target, ...probed, name: reportedName ?? target.name };
      }),
    );
    await Promise.all(searches.values());
    return { isMember, peers, twins: twins.sort(), suspects: suspects.sort() };
  } finally {
    await prober.stop();
  }
}

/**
 * Answers another host's probe. Only members and holders of a valid token learn anything. `connectedFrom` are the
 * remote addresses of this host's connections to peers with the asker's key.
 */
export async function probeAnswer(
  subject: Subject,
  request: ProbeRequest,
  connectedFrom: readonly string[],
): Promise<ProbeAnswer> {
  const { config, running } = subject;
  const { peerId, join: wish, type } = request;
  const state = running?.state;
  if (state?.cluster === undefined) return {};
  const member = state.hostByPeer(peerId);
  const refusal =
    wish === undefined
      ? undefined
      : joinRefusal(
          state,
          Date.now(),
          { ...wish, peerId, secretHash: hashTokenSecret(wish.secret), facts: wish },
          state.cluster,
        );
  const refusalField =
    refusal?.ok === false ? { refusal: { code: refusal.error.code, message: refusal.error.message } } : {};
  if (wish === undefined && (member === undefined || member.removed !== undefined)) {
    return { refusal: { code: 'N3X_IDENTITY', message: 'this host is not a member' } };
  }
  // A name conflict or a version mismatch is found only after the token was accepted, so such a probe still gets a full
  // answer.
  if (refusalField.refusal !== undefined && !['N3X_CONFLICT', 'N3X_VERSION'].includes(refusalField.refusal.code))
    return refusalField;
  const addresses = member?.addresses ?? wish?.addresses ?? [];
  if (type === 'echo') return { padding: request.padding };
  if (type === 'back') return { back: (await tryConnect(addresses)).result };
  const { port } = endpointOf(addresses[0] ?? '');
  const seen = connectedFrom.map((address) => address.replace(/\/tcp\/.*/, `/tcp/${port}`));
  return {
    ...refusalField,
    name: config.name,
    marks: await identityHashes(subject),
    backupAtMs: await lastBackupAtMs(config.dataDir, state.cluster.id),
    knownAt: [...new Set([...seen, ...addresses])].slice(0, 16),
    nowMs: Date.now(),
  };
}
