/** The settings of the cluster, and the user's own access. */

import type { ClusterStatus } from '@n3x/core/api/schemas';
import { replicaWaitSeconds } from '@n3x/core/model/cluster/replica-wait';
import { otherSourcesText, pinText } from '@n3x/core/model/cluster/source-text';
import { leaseTimingOf } from '@n3x/core/model/host/lease-timing';
import type { SourceRole } from '@n3x/core/model/vm/built';
import { IS_HOSTED, problemOf } from '../../api/request.ts';
import { logOut, session } from '../../api/session.ts';
import { caller, seesCluster } from '../../live/caller.ts';
import { useCell } from '../../live/cell.ts';
import { cluster } from '../../live/cluster.ts';
import { command, ctl } from '../../parts/command.ts';
import { announce } from '../../parts/dialog.ts';
import { age, box, button, card, code, fields, type View } from '../../parts/elements.ts';
import { loaded, page } from '../../parts/page.ts';
import { roles } from '../../parts/words.ts';

function clusterCards({
  cluster: { settings, name, id, createdAtMs, commandFormat, sources },
  hosts,
  local,
  leader,
  index,
}: ClusterStatus): View {
  const { ttlMs, clockError, fenceMarginMs } = leaseTimingOf(settings);
  // Describes the pin of nixpkgs or microvm.nix: the fixed version that the cluster builds guests from.
  const sourceText = (role: SourceRole): string => {
    const pin = sources?.[role]?.pin;
    const others = otherSourcesText(sources, role, hosts);
    return pin === undefined ? 'not chosen yet' : `${pinText(pin)}${others === undefined ? '' : `; ${others}`}`;
  };
  return box(
    'columns',
    card(
      'Cluster settings',
      command(ctl('cluster set --help')),
      fields({
        Voters: settings.voters,
        'Replace a voter after': `${settings.replaceAfterSeconds}s`,
        'Placement strategy': settings.strategy ?? 'default',
        'Stopped VMs keep their memory': settings.reserveStopped === false ? 'only on request' : 'always',
        Lease: `${ttlMs / 1000}s`,
        'Lease for a restart':
          settings.restartLeaseSeconds === undefined ? 'default' : `${settings.restartLeaseSeconds}s`,
        'Wait before losing writes': `${replicaWaitSeconds(settings)}s`,
        'Wait for lost agent hosts':
          settings.outageWaitSeconds === undefined ? 'default' : `${settings.outageWaitSeconds}s`,
        'Clock error': `${Number((100 * clockError).toFixed(1))}%`,
        'Fence margin': `${fenceMarginMs}ms`,
        Address: code(settings.address),
      }),
    ),
    card(
      'Cluster',
      null,
      fields({
        Name: name,
        Id: code(id),
        Created: age(createdAtMs, ' ago'),
        Leader: leader?.name ?? 'none',
        Log: `index ${index}, term ${local.term}`,
        'Command format': commandFormat,
        'Answered by': `${local.name}, n3xd ${local.version}`,
      }),
    ),
    card(
      'Sources of guests',
      command(ctl('cluster update-sources')),
      fields({ nixpkgs: sourceText('nixpkgs'), 'microvm.nix': sourceText('microvm') }),
    ),
  );
}

export function SettingsPage(): View {
  const reading = useCell(cluster);
  return page(
    { title: 'Settings', command: ctl(seesCluster() ? 'cluster status' : 'whoami') },
    seesCluster() && loaded(reading, clusterCards),
    card(
      'Your access',
      IS_HOSTED &&
        button('Log out', () =>
          logOut().catch((error) => announce('bad', 'Log out: failed', [problemOf(error).message])),
        ),
      fields({
        User: caller?.principal,
        Roles: roles(caller?.grants),
        Context: session.context,
        Login: IS_HOSTED && caller?.key?.id,
        'This web UI':
          !IS_HOSTED && (session.readOnly ? 'is read-only' : 'has the rights of the n3xctl that opened it'),
      }),
    ),
  );
}
