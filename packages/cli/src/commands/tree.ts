/** The commands of n3xctl. Each noun is a folder with its verbs; what belongs to no noun is in `general`. */

import type { Command } from 'commander';
import type { Terminal } from '../terminal/terminal.ts';
import { declareDeferred } from '../verbs/deferred.ts';
import { addApi } from './api/tree.ts';
import { addAudit } from './audit/tree.ts';
import { addBackups } from './backup/tree.ts';
import { addCluster } from './cluster/tree.ts';
import { addCollections } from './collection/tree.ts';
import { addContexts, addLogin } from './context/tree.ts';
import { addDevice } from './device/tree.ts';
import { addDiagnosis } from './diagnosis/tree.ts';
import { addFollows } from './follow/tree.ts';
import { addEvents, addGeneral } from './general/tree.ts';
import { addHosts } from './host/tree.ts';
import { addImages } from './image/tree.ts';
import { addK3s } from './k3s/tree.ts';
import { addKeys } from './key/tree.ts';
import { addLocks } from './lock/tree.ts';
import { addManual } from './manual/tree.ts';
import { addNetworks } from './network/tree.ts';
import { addNotify } from './notify/tree.ts';
import { addPolicies } from './policy/tree.ts';
import { addProjects } from './project/tree.ts';
import { addRollouts } from './rollout/tree.ts';
import { addWork } from './running-work/tree.ts';
import { addSecrets } from './secret/tree.ts';
import { addSnapshots } from './snapshot/tree.ts';
import { addTofu } from './tofu/tree.ts';
import { addTokens } from './token/tree.ts';
import { addTop } from './top/tree.ts';
import { addUi } from './ui/tree.ts';
import { addGrants, addRoles, addUsers } from './user/tree.ts';
import { addVms } from './vm/tree.ts';
import { addVolumes } from './volume/tree.ts';
import { addWhatif } from './whatif/tree.ts';

/** The nouns, under their headings in help. */
const NOUNS = {
  'VMs and their data:': [addVms, addVolumes, addSnapshots, addBackups, addImages, addNetworks, addDevice, addSecrets],
  'Hosts:': [addHosts, addCluster, addTokens, addRollouts],
  'Watch and troubleshoot:': [addUi, addTop, addWork, addEvents, addDiagnosis, addNotify, addWhatif, addAudit],
  'Files and automation:': [addCollections, addFollows, addTofu, addK3s, addLocks, addApi],
  'Users and access:': [addProjects, addUsers, addKeys, addPolicies, addRoles, addGrants],
  'n3xctl itself:': [addContexts, addLogin, addManual, addGeneral],
};

/** Adds the commands to the program, in the order of the help. With `words`, only the commands among them are complete. */
export function addCommands(program: Command, terminal: Terminal, words?: readonly string[]): void {
  for (const [heading, nouns] of Object.entries(NOUNS)) {
    program.commandsGroup(heading);
    for (const add of nouns) add(program, terminal);
  }
  declareDeferred(program, words);
}
