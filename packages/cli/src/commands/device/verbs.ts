/** `device create`, `list`, `show`, `set` and `delete`. */
import { type MapRequest, mapRequestSchema } from '@n3x/core/api/device-routes';
import { normalized } from '@n3x/core/api/normalize';
import { mappingText } from '@n3x/core/model/device/device-uses';
import type { Context } from '../../invocation/context.ts';
import { deviceDetails, deviceTable } from '../../output/device-text.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import { readingVerbs } from '../../verbs/listing.ts';

type Grants = { readonly grant?: string[]; readonly revoke?: string[] };
type Flags = Omit<MapRequest, 'projects'> & Grants & { readonly host: string; readonly dryRun?: true };

/** Builds the request that maps the device to hardware or a folder on one host. Throws `UsageError`. */
function requestOf(context: Context, { pci, rom, usb, serial, folder, grant, replace }: Flags): MapRequest {
  if ([pci, usb, folder].filter((one) => one !== undefined).length !== 1) {
    throw new UsageError('name one of --pci, --usb and --folder', '"n3xctl host devices HOST" shows the hardware');
  }
  const projects = grant ?? (context.chosenProject === undefined ? undefined : [context.chosenProject]);
  const parsed = mapRequestSchema.safeParse(normalized({ pci, usb, folder, rom, serial, replace, projects }));
  if (parsed.success) return parsed.data;
  const [issue] = parsed.error.issues;
  throw new UsageError(`--${issue?.path[0] === 'projects' ? 'grant' : String(issue?.path[0])}: ${issue?.message}`);
}

/** `device create DEVICE`. */
export async function create(context: Context, [name = '']: readonly string[], flags: Flags): Promise<void> {
  context.refuseStale();
  const answer = await context.call('mapDevice', {
    params: { name, host: flags.host },
    body: requestOf(context, flags),
    dryRun: flags.dryRun,
  });
  const { changed, mapping } = answer;
  const verb = changed ? (flags.dryRun ? 'would map' : 'maps') : 'unchanged, maps';
  const text = () => `device ${name}: ${verb} ${mappingText(mapping)} on ${mapping.host}\n`;
  await context.show({ name, ...answer }, { names: [name], text });
  const flag = mapping.type === 'folder' ? `--share ${name}:/PATH` : `--device ${name}`;
  if (changed && !flags.dryRun)
    context.tell(`give it to a VM with "n3xctl vm update VM ${flag}", and list its other devices too`);
}

/** `device list` and `device show DEVICE`. */
export const { list, show } = readingVerbs({
  kind: 'device',
  all: (client, read) => client.call('listDevices', read),
  one: (client, read) => client.call('getDevice', read),
  table: deviceTable,
  details: deviceDetails,
});

/** `device set DEVICE`. */
export async function set(
  context: Context,
  [name = '']: readonly string[],
  { grant = [], revoke = [] }: Grants,
): Promise<void> {
  context.refuseStale();
  if (grant.length + revoke.length === 0) throw new UsageError('name a project with --grant or --revoke');
  const answer = await context.call('setDevice', { params: { name }, body: { grant, revoke } });
  await context.show(
    { name, ...answer },
    { names: [name], text: () => `device ${name}: ${answer.changed ? 'changed' : 'unchanged'}\n` },
  );
}

/** `device delete DEVICE`. */
export async function remove(
  context: Context,
  [name = '']: readonly string[],
  { host }: { readonly host?: string },
): Promise<void> {
  context.refuseStale();
  const answer = await context.call('deleteDevice', { params: { name }, query: { host } });
  await context.show(
    { name, ...answer },
    { names: [name], text: () => `device ${name}: deleted${host === undefined ? '' : ` on ${host}`}\n` },
  );
}
