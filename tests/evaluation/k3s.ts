/** k3s in a guest, and on hosts with each profile of the host network. */
import { deepEqual, equal, match } from 'node:assert/strict';
import { writeFlake } from '@n3x/core/guest/flake-writer';
import { testGuest } from '@n3x/core/guest/test-guests';
import { ROLES, withK3s } from '../../packages/cli/src/commands/k3s/parts.ts';
import { MODULE_SOURCES } from './flake.ts';
import type { Item, Nix } from './item.ts';
import { evaluateSystem, MACHINE } from './systems.ts';

const SHARED = ['k3s-node.nix', 'k3s-node.sh', 'parts.ts'].map((file) => `packages/cli/src/commands/k3s/${file}`);
const VLANS = `interfaces.cluster = { vlan = 10; address = "10.0.10.1/24"; };
  interfaces.storage = { vlan = 20; address = "10.0.20.1/24"; };`;
/** The role, the settings, and the link that k3s must get. */
const PROFILES = {
  simple: ['agent', 'links = [ "eno1" ]; interfaces.cluster = { dhcp = true; bridge = "br0"; };', 'br0'],
  vlans: ['agent', `links = [ "eno1" ]; ${VLANS}`, 'cluster'],
  'bonding-vlans': ['server', `links = [ "eno1" "eno2" ]; ${VLANS}`, 'cluster'],
} as const;

const UNIT = 'config.systemd.units."k3s.service".text';

function host(settings: string, more = ''): string {
  return `lib.nixosSystem { modules = [ (${MACHINE}) n3x.nixosModules.default { services.n3x = { enable = true; ${settings} }; } ${more} ]; }`;
}

function node(profile: keyof typeof PROFILES): string {
  const [role, network] = PROFILES[profile];
  return `k3s = { role = "${role}"; servers = [ "10.0.10.1" ]; }; settings.reserve.memory = "8G";
    hostNetwork = { profile = "${profile}"; ${network} };`;
}

/** What tests/hosts/k3s takes for granted about the unit of NixOS. */
function checkUnit(text: unknown, role: string): void {
  const unit = String(text).replaceAll(' \\\n', '');
  match(
    unit,
    new RegExp(
      `^ExecStart=\\S+/bin/k3s ${role} --config /run/n3x-k3s/config.yaml${role === 'server' ? '( --disable=servicelb)?' : ''}$`,
      'm',
    ),
  );
  for (const line of [
    /^ExecStartPre=\S+ prepare$/m,
    /^TimeoutStartSec=0$/m,
    /^Restart=always$/m,
    /^X-RestartIfChanged=false$/m,
  ])
    match(unit, line);
}

/** Evaluates examples/longhorn on a server. */
export async function evaluateLonghorn(nix: Nix): Promise<void> {
  const system = host(node('bonding-vlans'), '(n3x + "/examples/longhorn/longhorn.nix")');
  const network = await evaluateSystem(
    nix,
    system,
    {},
    'config.services.k3s.manifests.storage-network.content.spec.config',
  );
  equal(JSON.parse(String(network)).master, 'storage');
}

/** The items of k3s. */
export function k3sItems(): Item[] {
  const sources = [...MODULE_SOURCES, ...SHARED];
  const guests = ROLES.map(
    (role): Item => ({
      name: `k3s/guest/${role}`,
      sources: ['packages/core/src/guest/', 'packages/core/src/base/nix-text.ts', ...SHARED],
      run: async (nix) => {
        const volumes = [{ name: 'root', sizeMib: 1024, mountPoint: '/' }];
        const guest = testGuest(
          'node',
          { volumes, interfaces: [{ type: 'tap', network: 'k3s-lab' }] },
          { secrets: ['token'] },
        );
        const { files } = writeFlake({ ...guest, spec: withK3s(guest.spec, 'lab', role, 35) });
        const unit = await evaluateSystem(nix, '(callFlake ./.).nixosConfigurations.node', files, UNIT);
        checkUnit(unit, role);
        match(String(unit), /-k3s-1\.35\./);
      },
    }),
  );
  const hosts = (['simple', 'vlans', 'bonding-vlans'] as const).map(
    (profile): Item => ({
      name: `k3s/host/${profile}`,
      sources,
      text: node(profile),
      run: async (nix) => {
        const [role, , link] = PROFILES[profile];
        const more = `with config.networking.firewall; [ ${UNIT} interfaces.${link}.allowedUDPPorts allowedTCPPorts config.environment.etc."n3x/hooks/after".text ]`;
        const [unit, ...rest] = (await evaluateSystem(nix, host(node(profile)), {}, more)) as unknown[];
        checkUnit(unit, role);
        deepEqual(rest, [[8472], [], 'n3x-k3s after']);
      },
    }),
  );
  const wrong: Item = {
    name: 'k3s/host/wrong',
    sources,
    run: async (nix) => {
      const system = host('k3s = { role = "server"; servers = [ "a" "b" ]; };', '{ services.k3s.clusterInit = true; }');
      const failed = await nix.evaluate(
        `map (one: one.message) (lib.filter (one: !one.assertion) (${system}).config.assertions)`,
      );
      match(String(failed), /odd number.*`interface`.*reserve\.memory.*clusterInit/);
    },
  };
  return [...guests, ...hosts, wrong];
}
