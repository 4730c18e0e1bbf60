/**
 * Optional fields that were added to existing commands. A build that does not know a field treats the whole command as
 * malformed and skips it, so a field must not be written before its format is in force. Until then `omit` fields are
 * left out, and a command with a `refuse` field is refused until all hosts are upgraded.
 *
 * Add no line here: a new field says `since` where it is declared.
 */
import type { z } from 'zod';
import { isFirstKind } from '../model/collection.ts';
import { SHAPES } from '../model/link-profile.ts';
import type { inlineSourceSchema } from '../model/vm.ts';
import { stepsOf } from './collection/commands.ts';
import { COMMAND_FORMATS, type Command, commandSchema } from './command.ts';
import { markedValues, withoutParts } from './marked-values.ts';
import { hasParts } from './state/in-order.ts';

/** One optional field of one command. */
export interface FieldSince {
  readonly command: Command['type'];
  /** Path to the field; `*` stands for every item of a list. */
  readonly path: readonly string[];
  /** The first format that has the field. */
  readonly since: number;
  readonly before: 'omit' | 'refuse';
  /** For a field that only became allowed in more cases: whether this is one of them. Gets the object that has the field. */
  readonly isNew?: (owner: unknown) => boolean;
}

const SSH_KEYS = ['source', 'sshKeys'];
const FORWARDS = ['source', 'forwards'];
const FACTS = ['others', 'firewall', 'shaping', 'trunk'];

/** Ports of a VM without user networking, which earlier formats refuse. */
function isPublished(source: unknown): boolean {
  const { forwards, interfaces } = source as z.infer<typeof inlineSourceSchema>;
  return forwards.length > 0 && !interfaces.some(({ type }) => type === 'user');
}

/** Steps of a rollout that are about VMs or the only vote. */
function isNewStep(step: unknown): boolean {
  return hasParts(step) && ['yield', 'send', 'settle', 'overdue'].includes(String(step['type']));
}

/** Items of a plan with a kind or a step that format 5 lacks. */
function isNewItem(item: unknown): boolean {
  const protects = (step: unknown): boolean => hasParts(step) && step['type'] === 'vmProtect';
  return hasParts(item) && (!isFirstKind(item['kind']) || has(item, ['steps', '*', 'type'], protects));
}

/** Earlier formats know only the built-in link profiles. */
function hasOwnProfile(owner: unknown): boolean {
  return hasParts(owner) && owner['shape'] !== null && !SHAPES.some((name) => name === owner['shape']);
}

/** Several fields of one object. */
function ofFormat3(
  command: Command['type'],
  owner: string,
  fields: readonly string[],
  before: FieldSince['before'],
): FieldSince[] {
  return fields.map((field) => ({ command, path: [owner, field], since: 3, before }));
}

/** What the volume at `path` may have in a VM that boots its own system. */
function ofOwnDisk(command: Command['type'], path: readonly string[]): FieldSince[] {
  const of = (field: string): FieldSince => ({ command, path: [...path, field], since: 6, before: 'refuse' });
  return [
    of('image'),
    of('bus'),
    { ...of('fsType'), isNew: (volume) => hasParts(volume) && volume['fsType'] === 'none' },
  ];
}

/** All optional fields that were added later. */
export const FIELDS_SINCE: readonly FieldSince[] = [
  { command: 'vmReport', path: ['reports', '*', 'status', 'built'], since: 3, before: 'omit' },
  { command: 'vmReport', path: ['reports', '*', 'status', 'built', 'pins', '*', 'role'], since: 6, before: 'omit' },
  ...[[], ['built'], ['built', 'pins', '*']].map(
    (owner): FieldSince => ({
      command: 'vmReport',
      path: ['reports', '*', 'status', ...owner, 'agentId'],
      since: 6,
      before: 'omit',
    }),
  ),
  { command: 'vmReport', path: ['reports', '*', 'status', 'killed'], since: 6, before: 'omit' },
  { command: 'vmFailover', path: ['graceSeconds'], since: 6, before: 'omit' },
  { command: 'hostDrain', path: ['isOff'], since: 6, before: 'omit' },
  { command: 'hostReachable', path: ['trouble'], since: 6, before: 'omit' },
  { command: 'hostReachable', path: ['inOutage'], since: 6, before: 'omit' },
  { command: 'hostRestarting', path: ['cause'], since: 6, before: 'omit' },
  {
    command: 'hostRestartOver',
    path: ['cause'],
    since: 6,
    before: 'refuse',
    isNew: (over) => (over as { readonly cause: string }).cause === 'off',
  },
  { command: 'hostReport', path: ['facts', 'pools', '*', 'failure'], since: 6, before: 'omit' },
  { command: 'hostJoin', path: ['facts', 'pools', '*', 'failure'], since: 6, before: 'omit' },
  { command: 'hostReport', path: ['facts', 'pools', '*', 'isFull'], since: 6, before: 'omit' },
  { command: 'hostJoin', path: ['facts', 'pools', '*', 'isFull'], since: 6, before: 'omit' },
  { command: 'snapshotTaken', path: ['used'], since: 6, before: 'omit' },
  { command: 'snapshotFetched', path: ['isFull'], since: 6, before: 'omit' },
  { command: 'hostReport', path: ['facts', 'sources'], since: 6, before: 'omit' },
  { command: 'hostJoin', path: ['facts', 'sources'], since: 6, before: 'omit' },
  { command: 'vmReport', path: ['reports', '*', 'status', 'evaluated', 'taps'], since: 3, before: 'omit' },
  { command: 'vmReport', path: ['reports', '*', 'status', 'built', 'stateVersion'], since: 6, before: 'omit' },
  { command: 'vmReport', path: ['reports', '*', 'status', 'built', 'template'], since: 6, before: 'omit' },
  { command: 'vmReport', path: ['reports', '*', 'status', 'built', 'machineType'], since: 6, before: 'omit' },
  { command: 'hostReport', path: ['facts', 'qemu'], since: 6, before: 'omit' },
  { command: 'hostJoin', path: ['facts', 'qemu'], since: 6, before: 'omit' },
  { command: 'hostReport', path: ['facts', 'gpus'], since: 6, before: 'omit' },
  { command: 'hostJoin', path: ['facts', 'gpus'], since: 6, before: 'omit' },
  { command: 'hostReport', path: ['facts', 'processor'], since: 6, before: 'omit' },
  { command: 'hostJoin', path: ['facts', 'processor'], since: 6, before: 'omit' },
  { command: 'vmReport', path: ['reports', '*', 'status', 'bootState'], since: 6, before: 'omit' },
  { command: 'vmMoveBuilt', path: ['runner'], since: 6, before: 'omit' },
  ...(['vmMove', 'vmMoveTogether'] as const).flatMap((command): FieldSince[] => [
    { command, path: ['way'], since: 6, before: 'refuse', isNew: (move) => hasParts(move) && move['way'] === 'live' },
    { command, path: ['way'], since: 6, before: 'omit', isNew: (move) => hasParts(move) && move['way'] === 'cold' },
    { command, path: ['mibPerSecond'], since: 6, before: 'omit' },
  ]),
  { command: 'backupRestore', path: ['identity'], since: 6, before: 'refuse' },
  ...ofOwnDisk('volumeCreate', ['volume']),
  ...(['vmCreate', 'vmUpdate', 'vmAdopt', 'vmSetCreate', 'vmSetUpdate', 'backupRestore'] as const).flatMap(
    (command): FieldSince[] => {
      const source = [command.startsWith('vmSet') ? 'template' : 'spec', 'source'];
      return [
        { command, path: [...source, 'boot'], since: 6, before: 'refuse' },
        { command, path: [...source, 'devices'], since: 6, before: 'refuse' },
        { command, path: [...source.slice(0, 1), 'placement', 'emulate'], since: 6, before: 'refuse' },
        { command, path: [...source, 'shares'], since: 6, before: 'refuse' },
        ...ofOwnDisk(command, [...source, 'volumes', '*']),
      ];
    },
  ),
  { command: 'backupStart', path: ['starts'], since: 6, before: 'omit' },
  { command: 'backupEnd', path: ['isPoolFull'], since: 6, before: 'omit' },
  { command: 'backupEnd', path: ['isUnreadable'], since: 6, before: 'omit' },
  { command: 'backupEnd', path: ['vanished'], since: 6, before: 'omit' },
  { command: 'backupSweep', path: ['lost'], since: 6, before: 'omit' },
  { command: 'backupRestore', path: ['stateVersion'], since: 6, before: 'omit' },
  { command: 'backupRestore', path: ['specSizes'], since: 6, before: 'omit' },
  { command: 'backupRestore', path: ['leftOut'], since: 6, before: 'omit' },
  ...(['vmCreate', 'vmUpdate', 'vmAdopt', 'vmSetCreate', 'vmSetUpdate', 'backupRestore'] as const).map(
    (command): FieldSince => {
      const spec = command.startsWith('vmSet') ? 'template' : 'spec';
      return { command, path: [spec, 'source', 'interfaces', '*', 'mac'], since: 6, before: 'refuse' };
    },
  ),
  { command: 'collectionApply', path: ['items', '*', 'kind'], since: 6, before: 'refuse', isNew: isNewItem },
  { command: 'collectionApply', path: ['items', '*', 'volumes'], since: 6, before: 'refuse' },
  { command: 'backupRestore', path: ['dataOnly'], since: 6, before: 'refuse' },
  { command: 'rolloutControl', path: ['step', 'type'], since: 6, before: 'refuse', isNew: isNewStep },
  { command: 'rolloutReport', path: ['report', 'ill'], since: 6, before: 'omit' },
  ...(['vmSetCreate', 'vmSetUpdate'] as const).map((command): FieldSince => {
    const isNew = (set: unknown) => hasParts(set) && set['onFailure'] === 'keep';
    return { command, path: ['onFailure'], since: 6, before: 'refuse', isNew };
  }),
  // n3xctl adds ssh keys without being asked. While not all hosts know them, a VM without a login is better than no VM.
  { command: 'vmCreate', path: ['spec', ...SSH_KEYS], since: 3, before: 'omit' },
  { command: 'vmSetCreate', path: ['template', ...SSH_KEYS], since: 3, before: 'omit' },
  { command: 'vmCreate', path: ['spec', ...FORWARDS], since: 3, before: 'refuse', isNew: isPublished },
  { command: 'vmUpdate', path: ['spec', ...FORWARDS], since: 3, before: 'refuse', isNew: isPublished },
  { command: 'vmSetCreate', path: ['template', ...FORWARDS], since: 3, before: 'refuse', isNew: isPublished },
  { command: 'vmSetUpdate', path: ['template', ...FORWARDS], since: 3, before: 'refuse', isNew: isPublished },
  { command: 'vmUpdate', path: ['spec', ...SSH_KEYS], since: 3, before: 'refuse' },
  { command: 'vmSetUpdate', path: ['template', ...SSH_KEYS], since: 3, before: 'refuse' },
  ...ofFormat3('hostReport', 'facts', FACTS, 'omit'),
  ...ofFormat3('hostJoin', 'facts', FACTS, 'omit'),
  { command: 'clusterSet', path: ['settings', 'vcpuOvercommit'], since: 6, before: 'refuse' },
  { command: 'clusterSet', path: ['settings', 'outageWaitSeconds'], since: 6, before: 'refuse' },
  { command: 'clusterSet', path: ['settings', 'address'], since: 3, before: 'refuse' },
  ...ofFormat3('networkCreate', 'spec', ['link', 'rules', 'open', 'shape'], 'refuse'),
  ...ofFormat3('networkSet', 'changes', ['rules', 'addRule', 'force', 'removeRule', 'default', 'shape'], 'refuse'),
  { command: 'networkCreate', path: ['spec', 'shape'], since: 6, before: 'refuse', isNew: hasOwnProfile },
  { command: 'networkSet', path: ['changes', 'shape'], since: 6, before: 'refuse', isNew: hasOwnProfile },
  { command: 'vmShape', path: ['shape'], since: 6, before: 'refuse', isNew: hasOwnProfile },
  { command: 'hostReport', path: ['facts', 'hardware'], since: 6, before: 'omit' },
  { command: 'hostJoin', path: ['facts', 'hardware'], since: 6, before: 'omit' },
  { command: 'hostReport', path: ['facts', 'bridges'], since: 6, before: 'omit' },
  { command: 'hostJoin', path: ['facts', 'bridges'], since: 6, before: 'omit' },
  { command: 'networkCreate', path: ['spec', 'link', 'bridge'], since: 6, before: 'refuse' },
  { command: 'networkCreate', path: ['spec', 'rules', '*', 'outside'], since: 6, before: 'refuse' },
  ...[['rules', '*'], ['addRule'], ['removeRule']].map(
    (rule): FieldSince => ({
      command: 'networkSet',
      path: ['changes', ...rule, 'outside'],
      since: 6,
      before: 'refuse',
    }),
  ),
  ...(['vmCreate', 'vmUpdate', 'vmAdopt', 'vmSetCreate', 'vmSetUpdate', 'backupRestore'] as const).map(
    (command): FieldSince => {
      const spec = command.startsWith('vmSet') ? 'template' : 'spec';
      return { command, path: [spec, ...FORWARDS, '*', 'clusterPort'], since: 6, before: 'refuse' };
    },
  ),
  { command: 'hostRemove', path: ['compromised'], since: 4, before: 'refuse' },
  { command: 'hostJoin', path: ['formerPeerId'], since: 4, before: 'refuse' },
  { command: 'lockAcquire', path: ['hostId'], since: 3, before: 'refuse' },
  ...['api', 'policyLanguage'].flatMap((fact): FieldSince[] => [
    { command: 'hostReport', path: ['facts', fact], since: 4, before: 'omit' },
    { command: 'hostJoin', path: ['facts', fact], since: 4, before: 'omit' },
  ]),
  { command: 'hostReport', path: ['facts', 'api', 'clusterUrl'], since: 6, before: 'omit' },
  { command: 'hostJoin', path: ['facts', 'api', 'clusterUrl'], since: 6, before: 'omit' },
  { command: 'vmUpdate', path: ['power'], since: 4, before: 'refuse' },
  { command: 'vmCreate', path: ['spec', 'secrets'], since: 4, before: 'refuse' },
  { command: 'vmUpdate', path: ['spec', 'secrets'], since: 4, before: 'refuse' },
  { command: 'vmAdopt', path: ['spec', 'secrets'], since: 4, before: 'refuse' },
  { command: 'vmSetCreate', path: ['template', 'secrets'], since: 4, before: 'refuse' },
  { command: 'vmSetUpdate', path: ['template', 'secrets'], since: 4, before: 'refuse' },
  { command: 'projectSet', path: ['approve'], since: 4, before: 'refuse' },
  { command: 'projectSet', path: ['withdraw'], since: 4, before: 'refuse' },
  { command: 'projectCreate', path: ['quotas', 'snapshotMib'], since: 6, before: 'refuse' },
  { command: 'projectSet', path: ['quotas', 'snapshotMib'], since: 6, before: 'refuse' },
  ...(['hostReport', 'hostJoin'] as const).flatMap((command): FieldSince[] => [
    { command, path: ['facts', 'pools', '*', 'can'], since: 5, before: 'omit' },
    { command, path: ['settings', 'pools', '*', 'replicateSeconds'], since: 5, before: 'omit' },
    { command, path: ['settings', 'pools', '*', 'replicas'], since: 5, before: 'omit' },
    { command, path: ['settings', 'pools', '*', 'mirror'], since: 5, before: 'omit' },
  ]),
  ...(['vmCreate', 'vmUpdate', 'vmAdopt', 'vmSetCreate', 'vmSetUpdate'] as const).map((command): FieldSince => {
    const spec = command.startsWith('vmSet') ? 'template' : 'spec';
    return { command, path: [spec, 'maxLossSeconds'], since: 5, before: 'refuse' };
  }),
];

const NEWEST = COMMAND_FORMATS[1];

function has(value: unknown, path: readonly string[], isNew?: FieldSince['isNew']): boolean {
  const [key, ...rest] = path;
  if (key === undefined) return value !== undefined;
  if (key === '*') return Array.isArray(value) && value.some((entry) => has(entry, rest, isNew));
  if (!hasParts(value) || !Object.hasOwn(value, key)) return false;
  return rest.length > 0
    ? has(value[key], rest, isNew)
    : value[key] !== undefined && (isNew === undefined || isNew(value));
}

function without(value: unknown, path: readonly string[]): unknown {
  const [key, ...rest] = path;
  if (key === undefined || !has(value, path)) return value;
  if (key === '*') return Array.isArray(value) ? value.map((entry) => without(entry, rest)) : value;
  if (!hasParts(value)) return value;
  const { [key]: inner, ...others } = value;
  return rest.length === 0 ? others : { ...value, [key]: without(inner, rest) };
}

/** Fields of `command` that a build of `format` does not know. */
export function newerFields(
  format: number,
  command: Command,
  fields: readonly FieldSince[] = FIELDS_SINCE,
): readonly FieldSince[] {
  if (fields === FIELDS_SINCE && format >= NEWEST) return [];
  const own = fields.filter(
    (field) => field.since > format && field.command === command.type && has(command, field.path, field.isNew),
  );
  for (const marked of markedValues(format, commandSchema, command))
    own.push({ ...marked, command: command.type, path: marked.path.map(String) });
  if (command.type !== 'collectionApply') return own;
  // A plan is carried out as it was shown, so nothing may be left out.
  const newer = stepsOf(command).flatMap((step) => newerFields(format, step, fields));
  return [...own, ...newer].map((field) => ({ ...field, before: 'refuse' }));
}

/** The command as written in `format`, without `omit` fields that were added later. */
export function writtenIn<C extends Command>(
  format: number,
  command: C,
  fields: readonly FieldSince[] = FIELDS_SINCE,
): C {
  const omitted = newerFields(format, command, fields).filter(({ before }) => before === 'omit');
  const paths = omitted.map(({ path }) => path);
  return paths.filter((path) => path.includes('*')).reduce(without, withoutParts(command, paths)) as C;
}
