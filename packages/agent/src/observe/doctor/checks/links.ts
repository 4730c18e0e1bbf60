/**
 * The doctor's checks that compare this host with the others. They use a probe of each peer, whose steps are: `port`
 * (connect), `hello` (its first answer, with its clock), `back` (it connects back to this host) and `passesLarge` (a
 * large message).
 */
import { isIP } from 'node:net';
import { z } from 'zod';
import { run } from '../../../drivers/network/programs.ts';
import { isLoopbackOnly } from '../../../transport/announce.ts';
import { machineNetwork } from '../../../transport/machine-network.ts';
import { endpointOf } from '../../../transport/probe.ts';
import { bad, type CheckResult, ok, shellWord, some, unknown, warn } from '../survey/check-result.ts';
import { ownAddresses, type Peer } from '../survey/peers.ts';
import { identityHashes } from '../survey/subject.ts';
import type { Check, Survey } from '../survey/survey.ts';
import { firewall } from './firewall.ts';
import { networks } from './networks.ts';
import { vlans } from './vlans.ts';

/** Differences between clocks in ms. Leases do not depend on them, but the expiry of tokens and keys does. */
const CLOCK_WARN_MS = 2_000;
const CLOCK_BAD_MS = 300_000;

function peerNames(peers: readonly Peer[]): string {
  return some(peers.map(({ name }) => name));
}

/** Calls `judge` with the hosts that have answered the probe. If none has, it returns a result that says why. */
async function judgePeers(
  survey: Survey,
  judge: (peers: Peer[]) => Promise<CheckResult[]> | CheckResult[],
): Promise<CheckResult[]> {
  const { peers, isMember } = await survey.peers();
  // A probe counts if it has finished its last step, or if it ran out of time after reading the peer's clock.
  const answered = peers.filter((one) => (one.isCutShort ? one.aheadMs : one.passesLarge) !== undefined);
  if (answered.length > 0) return await judge(answered);
  if (peers.some(({ hello }) => hello?.refusal !== undefined))
    return [unknown('the cluster does not accept this host or its token')];
  if (peers.length > 0) return [unknown('no other host answered the probe')];
  if (!isMember)
    return [unknown('this host is in no cluster, so the check needs a join token', 'n3xctl doctor --token -')];
  return [
    survey.subject.running === undefined
      ? unknown('only a running n3xd knows the other hosts')
      : ok('the cluster has no other host'),
  ];
}

/** Returns an unknown result that names the hosts whose probe timed out before it reached `step`. */
function tooSlow(peers: readonly Peer[], step: 'hello' | 'back' | 'passesLarge'): CheckResult[] {
  const slow = peers.filter((one) => one.isCutShort && one[step] === undefined);
  return slow.length === 0 ? [] : [unknown(`the link to ${peerNames(slow)} is too slow for this check`)];
}

const peerPort: Check = async (survey) => {
  const { running, token } = survey.subject;
  const found = await judgePeers(survey, (peers) =>
    running === undefined
      ? [ok(`this host reaches ${peerNames(peers)}; a check of the reverse direction needs a running n3xd`)]
      : [ok(`connections to and from ${peerNames(peers)} work`)],
  );
  const { peers } = await survey.peers();
  found.push(...tooSlow(peers, 'back'));
  const blocked = peers.filter(({ back = 'open' }) => back !== 'open');
  if (running !== undefined && blocked.length > 0) {
    const { host, port } = endpointOf(ownAddresses(survey.subject)[0] ?? '');
    const message = `${peerNames(blocked)} cannot connect to this host at ${host} port ${port}: set services.n3x.openFirewall`;
    found.push(bad(message, `nixos-firewall-tool open tcp ${port}`));
  }
  // An unreachable peer is only a warning if the addresses come from a token or from disk: those may be old, and one
  // member is enough to learn the others.
  const isOnlyWarning =
    running?.state === undefined && (token === undefined || peers.some(({ port }) => port === 'open'));
  for (const { name, addresses, port: result, isDown, hello } of peers) {
    const { host, port } = endpointOf(addresses[0] ?? '');
    const place = `${name === host ? '' : `${name} at `}${host} port ${port}`;
    if (result === 'open' && hello === undefined)
      found.push(unknown(`${place} is open, but its n3xd is too busy for a probe`));
    if (result === 'open' || isDown === true) continue;
    const why = {
      refused: 'refuses connections: start its n3xd',
      silent: 'does not answer: see its power and firewall',
      stranger: 'belongs to another host now',
    };
    found.push((isOnlyWarning ? warn : bad)(`${place} ${why[result]}`, `ssh -- ${shellWord(host)} n3xctl doctor`));
  }
  return found;
};

const mtu: Check = (survey) =>
  judgePeers(survey, async (peers) => {
    const slow = tooSlow((await survey.peers()).peers, 'passesLarge');
    const stuck = peers.filter(({ passesLarge }) => passesLarge === false);
    if (stuck.length === 0) return [ok(`64 KiB pass to and from ${peerNames(peers)}`), ...slow];
    // A smaller MTU here could break the guests' VXLANs, so the remedy only locates the link with the small MTU.
    const remedy = `tracepath -n ${shellWord(endpointOf(stuck[0]?.addresses[0] ?? '').host)}`;
    return [
      bad(`small messages reach ${peerNames(stuck)}, but 64 KiB do not: the network drops large packets`, remedy),
    ];
  });

const linksSchema = z.array(
  z.object({
    ifname: z.string(),
    flags: z.array(z.string()),
    addr_info: z.array(z.object({ local: z.string().optional() })).default([]),
  }),
);

/**
 * Explains why the host cannot use its `missing` addresses, if a link is down or has no carrier. It asks `ip`, because
 * Node does not list such links.
 */
async function deadLink({ subject }: Survey, missing: readonly string[]): Promise<string | undefined> {
  // Without `ip`, the finding only lacks this cause.
  const shown = await run(subject.exec, ['ip', '-json', 'address', 'show']).catch(() => '[]');
  const links = linksSchema.parse(JSON.parse(shown));
  const owner = links.find((link) => link.addr_info.some(({ local = '' }) => missing.includes(local)));
  if (owner?.flags.includes('UP') === false) return `its interface ${owner.ifname} is down: bring it up`;
  if (owner !== undefined) return `its interface ${owner.ifname} has no carrier: check the cable and the switch`;
  // A network manager may remove the address with the carrier.
  const unplugged = links.filter(({ flags }) => flags.includes('NO-CARRIER')).map(({ ifname }) => ifname);
  if (unplugged.length === 0) return undefined;
  return `lacks that address, and has no carrier on ${some(unplugged)}: check the cable, or else change listen.announce`;
}

/** Checks that the addresses that this host announces are its own, and that other hosts can reach them. */
const address: Check = async (survey) => {
  const addresses = ownAddresses(survey.subject);
  const hosts = addresses.map((one) => endpointOf(one).host);
  const { peers } = await survey.peers();
  if (isLoopbackOnly(addresses) && peers.some((peer) => !isLoopbackOnly(peer.addresses))) {
    return [
      bad(
        'this host has no address that other hosts can reach: see its links and listen.addresses',
        'ip -brief address',
      ),
    ];
  }
  const own = machineNetwork().addresses.map((one) => one.address);
  const foreign = hosts.filter((host) => isIP(host) !== 0 && !host.startsWith('127.') && !own.includes(host));
  // Behind NAT, a host announces an address of its router.
  if (foreign.length === 0 || peers.some(({ back }) => back === 'open'))
    return [ok(`this host announces ${some(hosts)}`)];
  // The problem is certain only if n3xd runs, and a peer has tried in vain to connect back.
  const isProven = survey.subject.running !== undefined && peers.some(({ back }) => back !== undefined);
  const cause = await deadLink(survey, foreign);
  return [
    (isProven ? bad : warn)(
      `this host announces ${some(foreign)}, but ${cause ?? 'no longer has that address: change listen.announce'}`,
      cause === undefined ? survey.edit : 'ip -brief link',
    ),
  ];
};

/** Checks that no other machine has this host's key or machine id, as happens when a disk is cloned. */
const clone: Check = (survey) =>
  judgePeers(survey, async (peers) => {
    const ownIds = await identityHashes(survey.subject);
    const { twins, suspects, peers: all } = await survey.peers();
    const found = [ok(`this host is not a copy of ${peerNames(peers)}`), ...tooSlow(all, 'hello')];
    for (const { host, port } of suspects.map(endpointOf))
      found.push(
        unknown(
          `other hosts also know the key of this host at ${host} port ${port}, which did not answer the probe: it may be a copy, a proxy or a slow link`,
        ),
      );
    for (const twin of twins) {
      const message = `the n3xd at ${endpointOf(twin).host} has the key of this host: stop the copy, and remove its data directory`;
      found.push(bad(message, 'systemctl stop n3xd  # only on the copy'));
    }
    // Another host with this machine id is a copy, unless it also has this boot id: then both daemons run on one
    // machine.
    const sameMachineId = peers.filter(
      ({ hello }) =>
        ownIds.machine !== '' && hello?.marks?.machine === ownIds.machine && hello.marks.boot !== ownIds.boot,
    );
    if (sameMachineId.length > 0) {
      found.push(
        warn(
          `this host has the machine id of ${peerNames(sameMachineId)}, so DHCP may give both one address`,
          'systemd-id128 new > /etc/machine-id  # then reboot',
        ),
      );
    }
    return found;
  });

const clock: Check = (survey) =>
  judgePeers(survey, (peers) => {
    const skewed = peers.filter(({ aheadMs = 0 }) => Math.abs(aheadMs) > CLOCK_WARN_MS);
    // If at least half of the others agree with this host, its clock counts as right.
    if (skewed.length * 2 <= peers.length)
      return [ok(`the clock agrees with ${peerNames(peers.filter((one) => !skewed.includes(one)))}`)];
    const { aheadMs = 0, name } = skewed[0] ?? {};
    const message = `the clock is ${Math.round(Math.abs(aheadMs) / 1000)} s ${aheadMs > 0 ? 'behind' : 'ahead of'} ${name}`;
    return [(Math.abs(aheadMs) > CLOCK_BAD_MS ? bad : warn)(message, 'systemctl restart systemd-timesyncd')];
  });

const hostName: Check = (survey) => {
  const { name } = survey.subject.config;
  if (survey.host !== undefined) return [ok(`the name ${name} belongs to this host`)];
  return judgePeers(survey, (peers) => {
    const refusal = peers.find(({ hello }) => hello?.refusal?.code === 'N3X_CONFLICT')?.hello?.refusal;
    return [refusal === undefined ? ok(`no other host has the name ${name}`) : bad(refusal.message, survey.edit)];
  });
};

const join: Check = async (survey) => {
  if (survey.subject.token === undefined) return [];
  const { peers } = await survey.peers();
  // A member that lags behind may not know the token yet.
  const hello = (
    peers.find((one) => one.hello?.name !== undefined) ?? peers.find((one) => one.hello?.refusal !== undefined)
  )?.hello;
  const newTokenCommand = 'n3xctl token create  # on a member';
  if (hello === undefined)
    return [
      peers.some(({ port }) => port === 'open')
        ? unknown('no member answered the probe')
        : bad('this host reaches no member in the token', newTokenCommand),
    ];
  const { code, message = '' } = hello.refusal ?? {};
  if (code === undefined) return [ok('the cluster would accept this host with this token')];
  return [
    bad(message, code === 'N3X_CONFLICT' ? survey.edit : code === 'N3X_VERSION' ? 'n3xctl version' : newTokenCommand),
  ];
};

/** The checks by id. */
export const LINK_CHECKS = {
  firewall,
  networks,
  vlans,
  'peer-port': peerPort,
  mtu,
  address,
  'host-name': hostName,
  clone,
  clock,
  join,
};
