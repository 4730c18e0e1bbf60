/** Notes about the secrets that serve the cluster itself, and about values that cannot be made again. */
import { firstFew } from '../base/first-few.ts';
import { channelUsing, clusterUse, k3sUsing, targetsUsing } from '../machine/secret/cluster-uses.ts';
import { secretsOfSet, secretUses } from '../machine/secret/uses.ts';
import type { ClusterState } from '../machine/state/state.ts';
import type { Note } from '../model/note.ts';
import { isDelivered, isForHost, type Secret } from '../model/secret/secret.ts';
import { rolesIn } from '../model/user/role.ts';
import { localName, projectOf } from '../model/vm/vm-name.ts';

/** Whether a secret is a token of k3s: in VMs, or on the hosts under the names that the manual gives. */
function isK3sToken(state: ClusterState, secret: Secret): boolean {
  return (
    k3sUsing(state, secret.name) !== undefined ||
    (isDelivered(secret) && /(?:^|[.-])k3s-(?:server|agent)$/.test(secret.name))
  );
}

function isHostKey({ name }: Secret): boolean {
  return name.endsWith('ssh-host-key');
}

/** Returns the harms of a new value for a secret. */
export function newValueNotes(state: ClusterState, secret: Secret): Note[] {
  const { name } = secret;
  // The VMs of k3s are what its tokens are for.
  const isForHosts = clusterUse(state, name) !== undefined && k3sUsing(state, name) === undefined;
  return [...overwriteNotes(state, secret), ...(isForHosts ? readThroughVmNotes(state, name) : [])];
}

/** Returns the harm of losing a value that cannot be made again. */
function overwriteNotes(state: ClusterState, secret: Secret): Note[] {
  const only = `the cluster keeps no copy of the present value of secret ${secret.name}`;
  if (isK3sToken(state, secret))
    return [
      { code: 'SecretLost', message: `${only}, a token without which k3s cannot read its data or admit its nodes` },
    ];
  if (!isHostKey(secret)) return [];
  return [
    { code: 'SecretLost', message: `${only}, an ssh host key that files of sops-nix or agenix may be encrypted for` },
  ];
}

/** The servers and agents that have a secret as a file, and would lose it if it went only to `hosts`. */
export function hostsLosing(state: ClusterState, secret: Secret, hosts: Secret['hosts']): string[] {
  return [...state.hosts()]
    .filter((host) => isForHost(secret, host) && !isForHost({ ...secret, hosts }, host))
    .map(({ name }) => name);
}

/** Returns the harm of deleting a secret, or of taking it from all hosts, if k3s or a channel needs its file. */
export function withdrawalNotes(state: ClusterState, secret: Secret, isDeleted: boolean): Note[] {
  if (!isDelivered(secret)) return [];
  const channel = channelUsing(state, secret.name);
  if (channel !== undefined)
    return [
      {
        code: 'SecretLost',
        message: `channel ${channel} sends nothing without secret ${secret.name}: delete the channel first`,
      },
    ];
  return isDeleted && isK3sToken(state, secret) ? overwriteNotes(state, secret) : [];
}

/** Whether somebody who is no admin may change the VMs of a project, or log in to them. */
function hasMembers(state: ClusterState, project: string): boolean {
  if (state.table('policy').size > 0) return true;
  const ofUsers = [...state.table('user').all()].map(({ grants }) => grants);
  const ofKeys = [...state.table('key').all()].map(({ grant }) => (grant === undefined ? [] : [grant]));
  return [...ofUsers, ...ofKeys].some((grants) => {
    const roles = rolesIn(grants, project);
    return !roles.includes('admin') && roles.some((role) => role !== 'viewer');
  });
}

/** Returns the harm for a secret of the cluster that members can read through the VMs that have it. */
function readThroughVmNotes(state: ClusterState, name: string): Note[] {
  const sets = [...state.table('vmset').all()].filter((set) => secretsOfSet(set).includes(name));
  const users = [...sets, ...(secretUses(state).get(name) ?? [])].map((one) => one.name);
  if (users.length === 0 || !hasMembers(state, projectOf(name))) return [];
  const message = `members of its project can read secret ${name} through ${firstFew(users, 3)}: take it from there with \`n3xctl vm update ${users[0]} --remove-secret ${localName(name)}\`, and give it a new value`;
  return [{ code: 'SecretKnown', message }];
}

/** Returns the harm of making a secret one of the cluster's own, if others than admins may know its value. */
export function knownValueNotes(state: ClusterState, name: string): Note[] {
  if (state.table('secret').get(name)?.byMember !== true) return readThroughVmNotes(state, name);
  const message = `a user who is no admin has set secret ${name}, and knows its value: first give it a new one`;
  return [{ code: 'SecretKnown', message }];
}

/** How to replace the value of a secret that a former host could read. */
export function replacementAdvice(state: ClusterState, secret: Secret): string {
  const { name, keyOf } = secret;
  const uses = targetsUsing(state, name);
  const keyed = uses
    .filter(({ part }) => part === 'key')
    .map(({ target }) => `\`n3xctl backup target rotate ${target.name}\``);
  if (keyed.length > 0) return `run ${keyed.join(' and ')}, and then \`n3xctl secret delete ${name}\``;
  const rotate = `\`n3xctl secret rotate ${name}\``;
  if (uses[0] !== undefined)
    return `make a new login at the server of backup target ${uses[0].target.name}, and give it to ${rotate}`;
  if (keyOf !== undefined) return `no backup target uses it any more: run \`n3xctl secret delete ${name}\``;
  if (isK3sToken(state, secret))
    return `change the token in k3s first, with \`k3s token rotate\`, and give the new one to ${rotate}`;
  if (isHostKey(secret))
    return `encrypt the files of sops-nix or agenix for a new key first, and give that key to ${rotate}`;
  return `give a new value to ${rotate}`;
}
