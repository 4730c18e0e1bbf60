/** The pages of the web UI that `n3xctl ui` can open first. */
import { nearest } from '@n3x/core/base/near-miss';
import { UsageError } from '../sdk/errors/usage-error.ts';
import { vmNameIn } from '../sdk/requests/project-name.ts';

export const PAGES = [
  'cluster',
  'vms',
  'hosts',
  'volumes',
  'images',
  'backups',
  'devices',
  'networks',
  'events',
  'whatif',
  'rollouts',
  'follows',
  'sets',
  'locks',
  'projects',
  'tokens',
  'users',
  'audit',
  'settings',
];
/** The pages that also exist for a single object, as in `vms/NAME`. */
const OBJECT_PAGES = ['vms', 'hosts', 'rollouts', 'follows'];

/** The path for `vms`, `/vms/web` or `vm/web`. Throws `UsageError`. */
export function pagePath(text: string, project: string): string {
  const [word = 'cluster', name, ...more] = text.split('/').filter((part) => part !== '');
  const page = PAGES.find((one) => one === word || one === `${word}s`);
  if (page === undefined) {
    const near = nearest(word, PAGES);
    const hint = near === undefined ? `use ${PAGES.join(', ')}, or vms/NAME` : `did you mean ${near}?`;
    throw new UsageError(`there is no page ${JSON.stringify(word)}: ${hint}`);
  }
  if (name === undefined) return page === 'cluster' ? '/' : `/${page}`;
  if (more.length > 0 || !OBJECT_PAGES.includes(page)) {
    const named = OBJECT_PAGES.map((one) => `${one}/NAME`).join(', ');
    throw new UsageError(`there is no page ${JSON.stringify(text)}: use ${page}, or one of ${named}`);
  }
  return `/${page}/${encodeURIComponent(page === 'vms' ? vmNameIn(project, name) : name)}`;
}
