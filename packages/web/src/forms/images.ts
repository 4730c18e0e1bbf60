/** The form that adds an image, and the upload that other forms share. */
import { UsageError } from '@n3x/cli/sdk/errors/usage-error';
import { nameOfFile, parseDigest, urlOf } from '@n3x/cli/sdk/requests/image-source';
import { nameInProject } from '@n3x/cli/sdk/requests/project-name';
import type { ImageView } from '@n3x/core/api/image-routes';
import { N3xError } from '@n3x/core/base/errors';
import type { ImageSource } from '@n3x/core/model/image/image';
import { IMAGE_CATALOGUE } from '@n3x/core/model/image/image-catalogue';
import { localImageName } from '@n3x/core/model/image/image-names';
import { call } from '../api/client.ts';
import { problemOf } from '../api/request.ts';
import { sendFile } from '../api/upload.ts';
import { announce } from '../parts/dialog.ts';
import { bytes } from '../parts/words.ts';
import { NAME, optionsOf, projectChoice } from './common-fields.ts';
import {
  commandLine,
  type Field,
  type Form,
  type Option,
  pause,
  type RunContext,
  type Step,
  step,
  type Values,
} from './form.ts';

/** Time in ms between two polls of an image. */
const POLL_MS = 500;
/** Number of polls after a broken upload, during which the host may still report the cause. */
const FINAL_POLLS = 6;

/** Characters of a name that leave room for a number after it. */
const NUMBERED_LENGTH_MAX = 27;

/** The entries of the catalogue. */
export const CATALOGUE = optionsOf(IMAGE_CATALOGUE.map(({ name }) => name));
/** The file of an upload. */
const FILE: Field = {
  name: 'file',
  label: 'File',
  type: 'file',
  required: true,
  hint: 'raw, qcow2, VMDK, OVA or ISO, also packed with xz, gz, zst or bz2.',
};

/** The images of one type that a VM of a project can use. */
export function imageOptions(images: readonly ImageView[], project: string, type: 'disk' | 'iso'): Option[] {
  return optionsOf(
    images
      .filter((one) => one.project === project && one.content?.type === type)
      .map(({ name }) => nameInProject(name)),
  );
}

/**
 * Polls the image until the host has checked its file. Returns true once it is ready, and false after the given number
 * of polls. Rejects if the image fails or the user cancels.
 */
async function waitUntilAccepted(
  { name, id }: ImageView,
  { signal, tell }: RunContext,
  maxPolls = Number.POSITIVE_INFINITY,
): Promise<boolean> {
  for (let poll = 0; poll < maxPolls; poll++) {
    const now = await call('getImage', { params: { name } }, signal);
    if (now.id !== id) throw new N3xError('N3X_CONFLICT', `image ${name} was replaced meanwhile`);
    if (now.state === 'ready') return true;
    if (now.state !== 'pending') throw new N3xError('N3X_DRIVER', `image ${name}: ${now.message}`);
    tell('The host checks the file…');
    await pause(POLL_MS, signal);
  }
  return false;
}

/** `image create NAME FILE`. If the upload breaks or the host refuses the file, no image remains. */
export function uploadStep(name: string, file: File | undefined, sha256?: string): Step {
  const input = () => {
    if (!file?.size) throw new UsageError('the file is empty: choose another one');
    return { params: { name }, body: { source: { type: 'upload', sha256: parseDigest(sha256) } } } as const;
  };
  const effects = [`Upload: ${bytes(file?.size ?? 0)} as the image ${name}. Keep this tab open until it ends.`];
  return {
    ...step(commandLine('image create', [name, `./${file?.name ?? 'FILE'}`], { sha256 }), 'createImage', input, () => ({
      effects,
    })),
    run: async (running) => {
      const { image, changed } = await call('createImage', input());
      if (image.state === 'ready' || file === undefined) return { changed };
      const reportSent = (amount: number) =>
        running.tell(`Uploading: ${bytes(amount)} of ${bytes(file.size)}`, amount / file.size);
      try {
        reportSent(0);
        await sendFile(name, file, reportSent, running.signal).catch(async (error) => {
          if (!(await waitUntilAccepted(image, running, FINAL_POLLS))) throw error;
        });
        await waitUntilAccepted(image, running);
      } catch (error) {
        await call('deleteImage', { params: { name }, query: { id: image.id } }).catch((cause) =>
          announce('warn', `The image ${name} stays listed`, [problemOf(cause).message]),
        );
        throw error;
      }
      return {};
    },
  };
}

/**
 * The fields for the image that another form makes of a file. `taken` has the names of the project's images, and
 * `usable` those that the form could take instead. A file's name says nothing of its content, so the default is to upload.
 */
export function uploadFields(
  { file, reuse }: Values,
  taken: readonly string[],
  usable: readonly Option[],
): (Field | false)[] {
  const name = file ? nameOfFile(file) : '';
  const exists = usable.some(([one]) => one === name);
  const numbered = taken.map((_, at) => `${name.slice(0, NUMBERED_LENGTH_MAX).replace(/-$/, '')}-${at + 2}`);
  const initial = [name, ...numbered].find((one) => !taken.includes(one));
  return [
    FILE,
    exists && {
      name: 'reuse',
      label: `The image ${name} exists already`,
      type: 'radio',
      options: [
        ['', 'Upload the file as another image'],
        [name, 'Use the existing image'],
      ],
    },
    name !== '' &&
      !(exists && reuse === name) && { name: 'imageName', label: 'Name of the image', required: true, initial },
  ];
}

/** Suggests a name for the image, from its catalogue entry, its file, or the last part of its URL. */
function suggestedName({
  from = 'file',
  file,
  url,
  entry = IMAGE_CATALOGUE[0]?.name ?? '',
}: Values): string | undefined {
  if (from === 'entry') return localImageName(entry);
  const fileName =
    from === 'file'
      ? file
      : URL.parse(url ?? '')
          ?.pathname.split('/')
          .at(-1)
          ?.replaceAll(/%../g, '-');
  return fileName && nameOfFile(fileName);
}

/** `image create`. */
export async function addImage(): Promise<Form> {
  const project = await projectChoice('image.create');
  return {
    title: 'Add an image',
    submit: 'Add',
    fields: (entered) => {
      const { from = 'file' } = entered;
      return [
        {
          name: 'from',
          label: 'From',
          type: 'radio',
          options: [
            ['file', 'This device'],
            ['url', 'A URL'],
            ['entry', 'The catalogue'],
          ],
        },
        from === 'file' && FILE,
        from === 'url' && { name: 'url', label: 'URL', required: true, hint: 'A host downloads it.' },
        from === 'entry' && { name: 'entry', label: 'System', options: CATALOGUE },
        { ...NAME, initial: suggestedName(entered) },
        project.field,
        from !== 'entry' && {
          name: 'sha256',
          label: 'SHA-256',
          hint: 'Optional. n3x refuses a file with another digest.',
        },
      ];
    },
    steps: (values, file) => {
      const name = project.named(values);
      const { from, url = 'URL', entry, sha256 } = values;
      if (from === 'file') return [uploadStep(name, file, sha256)];
      const source = (): ImageSource =>
        entry ? { type: 'catalogue', entry } : { type: 'url', url: urlOf(url), sha256: parseDigest(sha256) };
      return [
        step(
          commandLine('image create', [name, entry ?? url], { sha256 }),
          'createImage',
          () => ({ params: { name }, body: { source: source() } }),
          ({ image }) => ({ effects: [`A host downloads ${image.source}. The dry run does not try that.`] }),
        ),
      ];
    },
  };
}
