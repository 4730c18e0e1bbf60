/**
 * The forms that add, change and remove one NIC, port, device or folder. Where a flag replaces the whole list, they
 * resend the other items.
 */
import { UsageError } from '@n3x/cli/sdk/errors/usage-error';
import { namesMac, parseInterfaces } from '@n3x/cli/sdk/requests/network';
import { changedSpec } from '@n3x/cli/sdk/requests/vm-change';
import { currentFlagTexts, interfaceText } from '@n3x/cli/sdk/requests/vm-flag-texts';
import { checkedSpec } from '@n3x/cli/sdk/requests/vm-request';
import { nicConnectionText } from '@n3x/cli/sdk/texts/attachment-text';
import type { VmView } from '@n3x/core/api/schemas';
import { same } from '@n3x/core/machine/state/difference';
import { pairInterfaces } from '@n3x/core/model/network/interface-pairs';
import type { Interface } from '@n3x/core/model/vm/vm';
import { VM_LISTS } from '@n3x/core/model/vm/vm-lists';
import { call, LOCAL } from '../../api/client.ts';
import { optionsOf } from '../common-fields.ts';
import { type Field, type Flags, type Form, NO_FILES, type Option, type Step, type Values } from '../form.ts';
import { networkOptions } from './fields.ts';
import { changedMeanwhile, type Subject, subjectName, subjectOf, updateStep, whenField } from './update.ts';

/** The lists by their flags, with the word for one item. */
const NOUNS = {
  net: 'network card',
  network: 'reserved address',
  forward: 'port',
  device: 'device',
  share: 'shared folder',
  volume: 'disk',
} as const;
/** A list of a VM. */
export type List = keyof typeof NOUNS;

/** The value of the option "Other…", which reveals a further field. No network can have this name. */
const OTHER = '+';

/**
 * The current items of a list, as arguments of its flag. Only `device` is read by its path: the other lists have their
 * own formatters.
 */
const textsOf = ({ spec }: Pick<Subject, 'spec'>, name: List) =>
  currentFlagTexts(spec, { name, path: name === 'device' ? ['source', 'devices'] : [] });

/**
 * Adds `mac=auto` to the NICs without `mac=`, if any earlier NIC had a fixed MAC. Otherwise n3xctl would give them the
 * fixed MAC of the NIC that was at their position.
 */
function withOwnMacs(before: readonly string[], texts: readonly string[]): readonly string[] {
  return before.some(namesMac) ? texts.map((text) => (namesMac(text) ? text : `${text},mac=auto`)) : texts;
}

/**
 * Throws if removing the NIC at `at` would cost another NIC its MAC and address. Of two NICs on the same network, n3xd
 * keeps those of the first.
 */
function assertNicRemovable(before: readonly string[], at: number): void {
  const cards = parseInterfaces('--net', before);
  if (pairInterfaces(cards, cards.toSpliced(at, 1)).includes(at))
    throw new UsageError(
      'another card on this network would lose its MAC and address instead: remove the last of them',
    );
}

/** `--add-NAME` or `--remove-NAME`, for the lists that have them. */
function editFlags(verb: 'add' | 'remove', list: List, text = ''): Flags | false {
  return (
    VM_LISTS.some(({ flag }) => flag === list) && { [`${verb}${list.charAt(0).toUpperCase()}${list.slice(1)}`]: [text] }
  );
}

/**
 * Returns the spec that the flags would produce. Undefined if the flags are invalid, which the dry run then reports.
 */
async function specWith({ spec, name }: Subject, flags: Flags): Promise<unknown> {
  try {
    return await checkedSpec(changedSpec(spec, name, flags, NO_FILES));
  } catch (error) {
    if (error instanceof UsageError) return undefined;
    throw error;
  }
}

/**
 * Returns the step that replaces the item at `position` of the list as the page showed it. Without `position` it adds
 * an item, and without `text` it removes one. Rejects if somebody has changed that item, or if the flags would lose a
 * setting of another item.
 */
export async function itemStep(vm: VmView, list: List, position?: number, text?: string, when?: string): Promise<Step> {
  const present = await subjectOf(vm, when);
  const before = textsOf(present, list);
  const shown = position === undefined ? undefined : textsOf(vm, list)[position];
  // Find the item in the current list, where it may have moved since the page showed it.
  const at =
    position === undefined ? before.length : before[position] === shown ? position : before.indexOf(shown ?? '');
  if (at < 0) throw changedMeanwhile(`this ${NOUNS[list]}`);
  // Check that resending the whole list unchanged gives the same spec.
  const resentSpec = before.length > 0 && changedSpec(present.spec, present.name, { [list]: before }, NO_FILES);
  if (resentSpec && !same(await checkedSpec(resentSpec), present.spec))
    throw new UsageError(
      `a ${NOUNS[list]} has a setting that this form would lose: use \`n3xctl vm edit ${present.name}\``,
    );
  if (list === 'net' && text === undefined) assertNicRemovable(before, at);
  const texts = before.toSpliced(at, 1, ...(text === undefined ? [] : [text]));
  const all = list === 'net' ? withOwnMacs(before, texts) : texts;
  const wholeListFlags = { [list]: all.length > 0 ? all : ['none'] };
  const singleItemFlags =
    position === undefined ? editFlags('add', list, text) : !text && editFlags('remove', list, before[at]);
  // Use the shorter flag only if it has the same result: `--add-NAME` skips an item that matches an existing one, and
  // `--remove-NAME` removes all matches.
  const isSame =
    singleItemFlags && same(await specWith(present, singleItemFlags), await specWith(present, wholeListFlags));
  return updateStep(present, isSame ? singleItemFlags : wholeListFlags);
}

/**
 * Builds a form that adds an item, or changes the one at `position`. `textOf` turns the values into the flag's
 * argument.
 */
async function itemForm(
  vm: VmView,
  list: List,
  position: number | undefined,
  fields: Form['fields'],
  textOf: (values: Values) => string,
): Promise<Form> {
  const owner = subjectName(await subjectOf(vm));
  return {
    title: position === undefined ? `Add a ${NOUNS[list]} to ${owner}` : `Change a ${NOUNS[list]} of ${owner}`,
    submit: position === undefined ? 'Add' : 'Save',
    disrupts: true,
    fields: (entered) => [...fields(entered), whenField(vm)],
    steps: async (values) => [await itemStep(vm, list, position, textOf(values), values.when)],
  };
}

/** Removes one item. `what` describes it. */
export async function removeItem(vm: VmView, list: List, position: number, what: string): Promise<Form> {
  const owner = subjectName(await subjectOf(vm));
  const rest = list === 'share' ? 'The files stay on the host.' : `The other ${NOUNS[list]}s stay.`;
  return {
    title: `Remove a ${NOUNS[list]} from ${owner}`,
    submit: 'Remove',
    intro: `This removes ${what}. ${list === 'network' ? '' : rest}`,
    disrupts: true,
    fields: () => [whenField(vm)],
    steps: async ({ when }) => [await itemStep(vm, list, position, undefined, when)],
  };
}

/** A card without its MAC and its addresses, as a choice. */
export function cardOption(card: Interface): Option {
  const macOrAddress = /,(?:mac|address)=[^,]+/g;
  return [interfaceText(card).replace(macOrAddress, ''), nicConnectionText(card)];
}

const addressField = (...fixed: readonly (string | undefined)[]): Field => ({
  name: 'address',
  label: 'Fixed address',
  initial: fixed.filter(Boolean).join(' '),
  placeholder: 'automatic',
  hint: 'Optional: IPv4, IPv6, or both with a space between them.',
});
const addressOptions = (text = '') => text.split(/[\s,]+/).flatMap((one) => (one ? `address=${one}` : []));

/** Adds a network card, or changes the one at a position. */
export async function editCard(vm: VmView, position?: number): Promise<Form> {
  // `position` refers to the list as the page showed it.
  const { source } = (position === undefined ? await subjectOf(vm) : vm).spec;
  const cards = source.kind === 'inline' ? source.interfaces : [];
  const card = cards[position ?? -1];
  const networks = new Map([...(await networkOptions()), ...(card ? [cardOption(card)] : [])]);
  const unused = [...networks.keys()].find((place) => !cards.some((one) => cardOption(one)[0] === place));
  const initial = card ? cardOption(card)[0] : (unused ?? OTHER);
  const fields = ({ link = initial }: Values): (Field | false)[] => [
    { name: 'link', label: 'Network', options: [...networks, [OTHER, 'Other…']], initial },
    link === OTHER && {
      name: 'net',
      label: 'Network or bridge',
      required: true,
      hint: 'The name of a network, bridge:BRIDGE or macvtap:LINK.',
    },
    link !== 'user' &&
      !vm.memberOf &&
      (card && card.type !== 'user' ? addressField(card.ipv4, card.ipv6) : addressField()),
    !vm.memberOf && { name: 'mac', label: 'Fixed MAC', initial: card?.mac, placeholder: 'automatic' },
  ];
  return itemForm(vm, 'net', position, fields, ({ link, net = 'NETWORK', address, mac }) =>
    [link === OTHER ? net : link, ...addressOptions(address), ...(mac ? [`mac=${mac}`] : [])].join(),
  );
}

/** Reserves an address for a VM with its own flake. */
export function reserveAddress(vm: VmView): Promise<Form> {
  const hint = 'The flake must give the guest a card with this address.';
  const fields = () => [{ name: 'network', label: 'Network', required: true, hint }, addressField()];
  return itemForm(vm, 'network', undefined, fields, ({ network = 'NETWORK', address }) =>
    [network, ...addressOptions(address)].join(),
  );
}

/** Adds a forwarded port, or changes the one at a position. */
export function editPort(vm: VmView, position?: number): Promise<Form> {
  const { source } = vm.spec;
  const port = source.kind === 'inline' ? source.forwards[position ?? -1] : undefined;
  const initialCluster = port?.clusterPort === undefined ? '' : 'true';
  const fields = ({ cluster = initialCluster }: Values): Field[] => [
    { name: 'guest', label: 'Guest port', required: true, short: true, initial: port?.guestPort.toString() },
    {
      name: 'outer',
      label: cluster ? 'Cluster port' : 'Host port',
      short: true,
      initial: (port?.clusterPort ?? port?.hostPort)?.toString(),
      placeholder: cluster ? 'the same' : 'automatic',
    },
    {
      name: 'protocol',
      label: 'Protocol',
      short: true,
      options: [
        ['tcp', 'TCP'],
        ['udp', 'UDP'],
      ],
      initial: port?.protocol,
    },
    {
      name: 'cluster',
      label: 'On the virtual IP of the cluster',
      type: 'check',
      initial: initialCluster,
      hint: 'The address then stays the same when the VM moves.',
    },
  ];
  return itemForm(
    vm,
    'forward',
    position,
    fields,
    ({ guest = 'PORT', outer, protocol, cluster }) =>
      `${outer ? `${outer}:` : ''}${guest}${protocol === 'udp' ? '/udp' : ''}${cluster ? ',cluster' : ''}`,
  );
}

/**
 * A choice among the devices or folders of the VM's project that it does not have yet. The last argument is the one
 * being edited, which is offered too.
 */
async function deviceField(vm: VmView, isFolder: boolean, current?: string): Promise<Field> {
  const { source } = (await subjectOf(vm)).spec;
  const { devices = [], shares = [] } = source.kind === 'inline' ? source : {};
  const taken = [...devices, ...shares.map(({ name }) => name)];
  const free = (await call('listDevices', { query: LOCAL })).items
    .filter(
      ({ name, type, projects }) =>
        projects.includes(vm.project) && (type === 'folder') === isFolder && !taken.includes(name),
    )
    .map(({ name }) => name);
  const names = current === undefined ? free : [current, ...free];
  return {
    name: 'name',
    label: isFolder ? 'Folder' : 'Device',
    required: true,
    options: names.length > 0 ? optionsOf(names) : [['', 'None is available']],
    hint: `An admin adds ${isFolder ? 'folders' : 'PCI and USB devices'} of the hosts on the page Devices.`,
  };
}

/** Passes a PCI or USB device through. */
export async function passDevice(vm: VmView): Promise<Form> {
  const field = await deviceField(vm, false);
  return itemForm(
    vm,
    'device',
    undefined,
    () => [field],
    ({ name = 'DEVICE' }) => name,
  );
}

/** Adds a shared folder, or changes the one at a position. */
export async function editShare(vm: VmView, position?: number): Promise<Form> {
  const { source } = vm.spec;
  const share = source.kind === 'inline' ? source.shares?.[position ?? -1] : undefined;
  const fields = [
    await deviceField(vm, true, share?.name),
    { name: 'path', label: 'Mount point', required: true, initial: share?.mountPoint, placeholder: '/media' },
  ];
  return itemForm(
    vm,
    'share',
    position,
    () => fields,
    ({ name = 'FOLDER', path = '/PATH' }) => `${name}:${path}`,
  );
}
