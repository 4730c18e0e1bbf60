/** Hosts behind a VPN. `../machine/wireguard.test.ts` runs this with the real WireGuard. */
import t from 'tap';
import { inOwnNetwork } from './test-host.ts';
import { vpnTrial } from './vpn-trial.ts';

await inOwnNetwork(t, import.meta.url, vpnTrial, process.env['N3X_WIREGUARD'] === 'yes' ? 3_000_000 : undefined);
