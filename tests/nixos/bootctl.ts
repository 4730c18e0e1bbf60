/** `bootctl` for the double's boot loader: list, status, set-default and set-oneshot, with systemd's output. */
import { parseArgs } from 'node:util';
import { defaultEntry, type Entry, entries, readVariable, setVariable } from './systemd-boot.ts';

function fail(message: string): never {
  process.stderr.write(`${message}\n`);
  process.exit(1);
}

function list(json: string): void {
  const all = entries();
  // Like systemd's, it calls the entry of the next boot the default.
  const once = all.find(({ id }) => id === readVariable('LoaderEntryOneShot'));
  const byDefault = (once ?? defaultEntry(all))?.id;
  const selected = readVariable('LoaderEntrySelected');
  const shown = ({ id, fields }: Entry): Record<string, unknown> => ({
    type: 'type1',
    source: 'esp',
    id,
    path: `/boot/loader/entries/${id}`,
    root: '/boot',
    title: fields['title'],
    showTitle: `${fields['title']} (${fields['version']})`,
    sortKey: fields['sort-key'],
    version: fields['version'],
    machineId: fields['machine-id'],
    options: fields['options'],
    linux: fields['linux'],
    initrd: [fields['initrd']],
    isReported: true,
    isDefault: id === byDefault,
    isSelected: id === selected,
  });
  if (json !== 'off') {
    console.log(JSON.stringify(all.map(shown), undefined, json === 'pretty' ? 8 : undefined));
    return;
  }
  for (const entry of all) {
    const { id, fields } = entry;
    const marks = `${id === byDefault ? ' (default)' : ''}${id === selected ? ' (selected)' : ''}`;
    console.log(`         type: Boot Loader Specification Type #1 (.conf)
        title: ${fields['title']} (${fields['version']})${marks}
           id: ${id}
       source: /boot//loader/entries/${id}
     sort-key: ${fields['sort-key']}
      version: ${fields['version']}
   machine-id: ${fields['machine-id']}
        linux: /boot/${fields['linux']}
       initrd: /boot/${fields['initrd']}
      options: ${fields['options']}
`);
  }
}

/** The id that a user means; `@` names stand for what the loader knows. */
function meant(id: string): string {
  if (id === '@default') return readVariable('LoaderEntryDefault');
  if (id === '@oneshot') return readVariable('LoaderEntryOneShot');
  if (id === '@current') return readVariable('LoaderEntrySelected');
  if (id.startsWith('@')) fail(`Unsupported special entry identifier: ${id}`);
  return id;
}

function main(): void {
  const { values, positionals } = parseArgs({
    options: {
      json: { type: 'string', default: 'off' },
      'esp-path': { type: 'string' },
      'boot-path': { type: 'string' },
      'no-pager': { type: 'boolean' },
      'print-esp-path': { type: 'boolean', short: 'p' },
      'print-boot-path': { type: 'boolean', short: 'x' },
    },
    allowPositionals: true,
  });
  const [verb = 'status', id] = positionals;
  const isPathWanted = values['print-esp-path'] === true || values['print-boot-path'] === true;
  switch (isPathWanted ? 'path' : verb) {
    case 'path':
      console.log('/boot');
      return;
    case 'list':
      list(values.json);
      return;
    case 'set-default':
    case 'set-oneshot':
      // Like systemd's, it takes any name: whether there is such an entry shows when the host boots.
      if (id === undefined) fail('Too few arguments.');
      setVariable(verb === 'set-default' ? 'LoaderEntryDefault' : 'LoaderEntryOneShot', meant(id));
      return;
    case 'is-installed':
      console.log('yes');
      return;
    case 'status':
      console.log(`System:
     Firmware: n/a (lab)
Current Boot Loader:
      Product: systemd-boot 260.1
Current Entry: ${readVariable('LoaderEntrySelected')}
Default Entry: ${readVariable('LoaderEntryDefault')}
OneShot Entry: ${readVariable('LoaderEntryOneShot')}

Available Boot Loaders on ESP:
          ESP: /boot
         File: └─/EFI/systemd/systemd-bootx64.efi (systemd-boot 260.1)
`);
      return;
    default:
      fail(`Unknown command verb '${verb}'.`);
  }
}

try {
  main();
} catch (error) {
  fail(error instanceof Error ? error.message : String(error));
}
