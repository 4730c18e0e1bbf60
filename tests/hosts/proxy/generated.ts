/** The units, scripts and nginx.conf that a whole nixpkgs generates for a proxy. Debian's programs replace its packages. */
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { writeFlake } from '@n3x/core/guest/flake-writer';
import { evaluate, type Setup } from '../../evaluation/nix.ts';
import { attributesOf } from '../../evaluation/runners.ts';
import { proxyGuest } from '../../evaluation/web.ts';

const EXPRESSION = `let inherit ((callFlake ./.).nixosConfigurations.proxy) config; in {
  units = lib.mapAttrs (_: one: { inherit (one) text wantedBy requiredBy; derivation = one.unit.drvPath; })
    (lib.filterAttrs (name: _: builtins.match "(acme|nginx).*" name != null) config.systemd.units);
  folders = lib.mapAttrsToList (path: { d }: "d \${path} \${d.mode} \${d.user} \${d.group}")
    config.systemd.tmpfiles.settings."10-acme";
}`;

interface Generated {
  readonly units: Record<string, { text: string; wantedBy: string[]; requiredBy: string[]; derivation: string }>;
  readonly folders: readonly string[];
}

/** Evaluates a generated VM with these settings, and writes its files below `root`. Changes none of their text. */
export async function generate(setup: Setup, settings: string, root: string): Promise<void> {
  const { value } = await evaluate(setup, EXPRESSION, writeFlake(proxyGuest(settings)).files);
  const { units, folders } = value as Generated;
  const needed = new Set<string>();
  const place = (path: string): string => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    return join(root, path);
  };
  const write = (path: string, text: string, mode = 0o644): void => {
    writeFileSync(place(path), text, { mode });
    for (const [used] of text.matchAll(/\/nix\/store\/[\w.+-]+/g)) needed.add(used);
  };
  write('etc/tmpfiles.d/acme.conf', folders.join('\n'));
  for (const [name, { text, wantedBy, requiredBy }] of Object.entries(units)) {
    write(`etc/systemd/system/${name}`, text);
    for (const folder of [...wantedBy.map((by) => `${by}.wants`), ...requiredBy.map((by) => `${by}.requires`)])
      symlinkSync(`../${name}`, place(`etc/systemd/system/${folder}/${name}`));
  }
  const closure = setup.store.closure(...Object.values(units).map(({ derivation }) => derivation));
  for (const path of needed) {
    const maker = closure.find(({ outputs }) => outputs['out'] === path);
    const { text, destination = '' } = maker === undefined ? {} : attributesOf(maker);
    if (text !== undefined) write(path + destination, text, 0o755);
    else symlinkSync(/-(?:lego|minica|nginx|mailcap)-/.test(path) ? '/opt/web' : '/usr', place(path));
  }
  // nixpkgs compiles nginx with its temporary files in /tmp.
  symlinkSync('/tmp', place('var/lib/nginx'));
}
