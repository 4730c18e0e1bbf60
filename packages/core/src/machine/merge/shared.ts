/**
 * Takes over the objects that two clusters may both have. Two with one name become one if they mean the same. The
 * cluster's record then stays, with its collection.
 */
import type { BackupSchedule } from '../../model/backup/backup-schedule.ts';
import type { BackupTarget } from '../../model/backup/backup-target.ts';
import { SCHEDULES_MAX, TARGETS_MAX } from '../../model/backup/vm-backups.ts';
import { CHANNELS_MAX, type Channel } from '../../model/channel/channel.ts';
import { DEVICE_HOSTS_MAX, DEVICES_MAX, type Device } from '../../model/device/device.ts';
import { IMAGES_MAX, type Image } from '../../model/image/image.ts';
import type { Network } from '../../model/network/network.ts';
import { PROJECTS_MAX, type Project } from '../../model/project/project.ts';
import { SECRET_HOSTS_MAX, type Secret } from '../../model/secret/secret.ts';
import { SECRETS_MAX } from '../../model/secret/secret-limits.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { newNetworkRefusal } from '../network/network.ts';
import { findProject } from '../project/find.ts';
import { same } from '../state/difference.ts';
import { type Arrival, differenceProblem, limitProblem, type Problem } from './arrival.ts';

function countIn(objects: Iterable<{ readonly name: string }>, owner: string): number {
  return [...objects].filter(({ name }) => projectOf(name) === projectOf(owner)).length;
}

export function bringProject({ tx }: Arrival, project: Project): Problem {
  const present = findProject(tx.state, project.name);
  const rules = ({ quotas, strategy, approved }: Project) => ({ quotas, strategy, approved });
  if (present !== undefined)
    return differenceProblem(rules(present), rules(project), 'Make them equal with `n3xctl project set`');
  const problem = limitProblem(tx.state.table('project').size, PROJECTS_MAX);
  if (problem === undefined) tx.put(project);
  return problem;
}

export function bringNetwork({ tx }: Arrival, network: Network): Problem {
  const present = tx.state.table('network').get(network.name);
  if (present !== undefined)
    return differenceProblem(present.spec, network.spec, 'Make them equal with `n3xctl network set`, or delete one');
  const refusal = newNetworkRefusal(tx.state, network);
  if (refusal?.ok === false) return refusal.error.message;
  // Its released addresses stay behind, and so count as unused.
  tx.put({ ...network, last: {}, released: 0, freed: 0 });
  return undefined;
}

/** Whether two targets with one address are known to be different repositories, such as a folder on each host. */
function isOtherRepository(one: BackupTarget, other: BackupTarget): boolean {
  if (one.keys !== undefined && other.keys !== undefined) return one.keys.masterHash !== other.keys.masterHash;
  // Without keys, the recipient follows from the repository alone.
  if ((one.keys ?? other.keys) !== undefined) return false;
  return one.recipient !== undefined && other.recipient !== undefined && one.recipient !== other.recipient;
}

export function bringTarget({ tx, spareKeys }: Arrival, { state: _, ...target }: BackupTarget): Problem {
  const targets = tx.state.table('backuptarget');
  const present = targets.get(target.name);
  const recreate = 'Delete it here, which keeps its backups, and create it again';
  if (present !== undefined) {
    spareKeys.add(target.keys?.secret).add(target.keys?.forAgents);
    if (isOtherRepository(present, target))
      return `the cluster has one with that name and another repository. ${recreate} under another name and path`;
    if ((present.recipient === undefined) !== (target.recipient === undefined))
      return `its key opens the secrets in only one of the clusters. Make them equal with \`n3xctl backup target set ${target.name}\`, and --secrets or --no-secrets`;
    // No backup expires in a damaged repository, and only the host may have noticed the damage.
    const { unreadable } = target;
    if (unreadable !== undefined && present.unreadable === undefined) tx.put({ ...present, unreadable });
    return differenceProblem(present.settings, target.settings, `${recreate} like that one, or under another name`);
  }
  const twin = [...targets.all()].find(({ settings }) => settings.repository === target.settings.repository);
  if (twin !== undefined) return `the cluster calls its repository ${twin.name}. ${recreate} under that name`;
  const problem = limitProblem(targets.size, TARGETS_MAX);
  if (problem === undefined) tx.put(target);
  return problem;
}

export function bringSchedule({ tx }: Arrival, schedule: BackupSchedule): Problem {
  const schedules = tx.state.table('backupschedule');
  const present = schedules.get(schedule.name);
  if (present !== undefined)
    return differenceProblem(present.settings, schedule.settings, 'Make them equal with `n3xctl backup schedule set`');
  const problem = limitProblem(countIn(schedules.all(), schedule.name), SCHEDULES_MAX, 'its project');
  if (problem === undefined) tx.put(schedule);
  return problem;
}

/** The host is at first the only reader of a secret that it brings. As a server, it then wraps it for the others. */
export function bringSecret({ tx, host, spareKeys, sameSecrets }: Arrival, secret: Secret): Problem {
  const { name } = secret;
  if (spareKeys.has(name)) return undefined;
  const present = tx.state.table('secret').get(name);
  if (present === undefined) {
    const problem = limitProblem(tx.state.table('secret').size, SECRETS_MAX);
    const wraps = secret.wraps.filter(({ hostId }) => hostId === host.id);
    if (problem === undefined) tx.put({ ...secret, wraps, toldHostIds: [host.id] });
    return problem;
  }
  if (!sameSecrets.some((one) => one.name === name && one.valueIndex === present.valueIndex))
    return 'the cluster has one with that name and another value. Give both one value, or use another name for one';
  const hosts =
    present.hosts === 'all' || secret.hosts === 'all' ? 'all' : [...new Set([...present.hosts, ...secret.hosts])];
  if (hosts.length > SECRET_HOSTS_MAX) return `it would go to more than ${SECRET_HOSTS_MAX} hosts. Deliver it to all`;
  tx.put({ ...present, hosts, keyOf: present.keyOf ?? secret.keyOf, toldHostIds: [...present.toldHostIds, host.id] });
  return undefined;
}

/** Of two equal images, the host's is dropped. It fetches the cluster's when a VM needs that. */
export function bringImage({ tx }: Arrival, image: Image): Problem {
  const images = tx.state.table('image');
  const present = images.get(image.name);
  if (present !== undefined) {
    if (image.content === undefined || image.content.digest === present.content?.digest) return undefined;
    return `the cluster has one with that name and other content. Delete one with \`n3xctl image delete ${image.name}\``;
  }
  const problem = limitProblem(countIn(images.all(), image.name), IMAGES_MAX, 'its project');
  if (problem === undefined) tx.put(image);
  return problem;
}

/** A device has a mapping for each host, so two with one name add up. */
export function bringDevice({ tx }: Arrival, device: Device): Problem {
  const present = tx.state.table('device').get(device.name);
  if (present === undefined) {
    const problem = limitProblem(tx.state.table('device').size, DEVICES_MAX);
    if (problem === undefined) tx.put(device);
    return problem;
  }
  const added = device.mappings.filter((one) => !present.mappings.some((other) => same(one, other)));
  const mappings = [...present.mappings, ...added];
  const use = ({ mappings: [first], projects }: Device) => ({ type: first?.type, projects: projects.toSorted() });
  const wayOut = 'Make them equal, or use another name for one';
  const isMappedTwice = new Set(mappings.map(({ host }) => host)).size < mappings.length;
  const problem =
    differenceProblem(use(present), use(device), wayOut) ??
    (isMappedTwice ? `the cluster has one with that name, and another mapping for its host. ${wayOut}` : undefined) ??
    limitProblem(mappings.length - 1, DEVICE_HOSTS_MAX, 'its list of hosts');
  const formerClaims = [...present.formerClaims, ...device.formerClaims];
  if (problem === undefined) tx.put({ ...present, mappings, formerClaims });
  return problem;
}

export function bringChannel({ tx }: Arrival, { sending: _, ...channel }: Channel): Problem {
  const present = tx.state.table('channel').get(channel.name);
  if (present !== undefined) return differenceProblem(present.settings, channel.settings, 'Delete one of them');
  const problem = limitProblem(tx.state.table('channel').size, CHANNELS_MAX);
  if (problem === undefined) tx.put(channel);
  return problem;
}
