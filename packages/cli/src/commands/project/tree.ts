/** Declares the `project` verbs. */
import { STRATEGIES } from '../../sdk/requests/choices.ts';
import { addAnnotate } from '../../verbs/annotate-verb.ts';
import { nounOf } from '../../verbs/deferred.ts';
import { repeated, verbsOf } from '../../verbs/verb.ts';

const PROJECT = ['<project>', 'name of the project'] as const;

const SETTINGS_HELP = `Settings:
  vcpu=, memory=, disk=, vms=    quota: MAXIMUM, GUARANTEED.. or GUARANTEED..MAXIMUM
  snapshots=                     maximum space for its snapshots, as in 100G
  strategy=                      how to choose hosts for its VMs: ${STRATEGIES.join(', ')}
  KEY-                           remove a setting`;

export const addProjects = nounOf('project', 'group VMs into projects with quotas', (project, terminal) => {
  const add = verbsOf(project, terminal);
  add({
    name: 'create',
    description: 'create a project',
    examples: ['n3xctl project create shop', 'n3xctl project create shop vcpu=4..8 memory=16G vms=10'],
    notes: SETTINGS_HELP,
    load: async () => (await import('./verbs.ts')).create,
  })
    .argument('<name>', 'name of the new project')
    .argument('[setting...]', 'KEY=VALUE');
  add({
    name: 'list',
    description: 'list the projects and their use of quotas',
    examples: ['n3xctl project list'],
    load: async () => (await import('./verbs.ts')).list,
  });
  add({
    name: 'show',
    description: 'show everything about a project',
    examples: ['n3xctl project show shop'],
    load: async () => (await import('./verbs.ts')).show,
  }).argument(...PROJECT);
  add({
    name: 'set',
    description: 'change the quotas, strategy and approvals of a project',
    examples: [
      'n3xctl project set shop vcpu=16 disk-',
      'n3xctl project set shop --source github:acme/vms --network backend',
    ],
    notes: `${SETTINGS_HELP}\n\nEveryone who can push to an approved flake can become root on the hosts.`,
    load: async () => (await import('./verbs.ts')).set,
  })
    .argument(...PROJECT)
    .argument('[setting...]', 'KEY=VALUE or KEY-')
    .addOption(repeated('--source <ref>', 'let users with the role member use this flake, or with REF#NAME one output'))
    .addOption(repeated('--network <network>', 'let users with the role member use this network'))
    .addOption(repeated('--image <url>', 'let users with the role member download this image'))
    .addOption(repeated('--withdraw-image <url>', 'withdraw the approval of an image'))
    .addOption(repeated('--withdraw-source <ref>', 'withdraw the approval of a flake'))
    .addOption(repeated('--withdraw-network <network>', 'withdraw the approval of a network'));
  add({
    name: 'delete',
    description: 'delete a project without VMs',
    destructive: true,
    examples: ['n3xctl project delete shop'],
    load: async () => (await import('./verbs.ts')).remove,
  }).argument(...PROJECT);
  addAnnotate(add, 'project', async () => (await import('../../verbs/annotate.ts')).annotateProject);
});
