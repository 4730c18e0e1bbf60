/** The page that lists the images, from which volumes and CD-ROM drives are made. */

import type { ImageView } from '@n3x/core/api/image-routes';
import { call, LOCAL } from '../api/client.ts';
import { useRead } from '../live/reading.ts';
import { action } from '../parts/action.ts';
import { ctl } from '../parts/command.ts';
import { badge, dim, type View } from '../parts/elements.ts';
import { useListing } from '../parts/listing.ts';
import { empty, page } from '../parts/page.ts';
import { actionColumn } from '../parts/table.ts';
import { bytes, some } from '../parts/words.ts';
import { formButton } from './form-button.ts';

const STATE_TONES = { pending: 'busy', ready: 'good', failed: 'bad', lost: 'bad' } as const;

/** The hosts that have a complete copy of the image. */
const holders = ({ hosts }: ImageView) => hosts.filter(({ isWhole }) => isWhole).map(({ host }) => host);

/** Says why the copy on this host cannot be used: the host is unreachable, has a problem, or is still at work. */
function hostText({ host, reachable, problem, progress }: ImageView['hosts'][number]): string {
  const work = progress === null ? 'waiting' : `${progress.step}${progress.bytes ? ` ${bytes(progress.bytes)}` : ''}`;
  return `${host}: ${reachable ? (problem ?? work) : 'unreachable'}`;
}

/** The Note cell: the image's message, or else the hosts whose copy cannot be used, or else its source. */
function note({ message, hosts, source }: ImageView): View {
  const unusable = hosts.filter(({ isWhole, reachable }) => !isWhole || !reachable);
  return message || some(unusable.map(hostText), 3) || dim(`from ${source}`);
}

function deleteButton({ name, project, id }: ImageView): View {
  return action({
    label: 'Delete',
    needs: 'image.delete',
    target: { project },
    names: [name],
    confirm: { verb: 'image delete', effect: 'The hosts delete it. Disks that were made from it stay.', danger: true },
    run: () => call('deleteImage', { params: { name }, query: { id } }),
  });
}

export function ImagesPage(): View {
  const actions = formButton({
    label: 'Add image',
    needs: 'image.create',
    target: { anywhere: true },
    primary: true,
    form: (forms) => forms.addImage(),
  });
  return page(
    { title: 'Images', command: ctl('image list'), actions },
    useListing(useRead('listImages', { query: LOCAL }, ['image', 'host']), {
      label: 'Images',
      long: false,
      id: (one) => one.name,
      text: (one) => [one.state, one.content?.type, one.source, ...holders(one)].join(' '),
      empty: empty(
        'No images yet',
        'An image is a disk or an ISO that VMs boot from.',
        ctl('image create mine ./disk.qcow2'),
      ),
      columns: [
        { head: 'Name', cell: (one) => one.name, sort: (one) => one.name },
        {
          head: 'State',
          classes: 'word',
          cell: ({ state }) => badge(STATE_TONES[state], state),
          sort: (one) => one.state,
        },
        { head: 'Type', cell: (one) => one.content?.type },
        {
          head: 'Size',
          classes: 'number',
          cell: ({ content }) => content && bytes(content.bytes),
          sort: (one) => one.content?.bytes ?? 0,
        },
        { head: 'Hosts', cell: (one) => some(holders(one), 3) },
        { head: 'Note', classes: 'prose said', cell: note },
        actionColumn(deleteButton),
      ],
    }),
  );
}
