/** The groups of a host, from its files. */
import { textOf } from './subject.ts';

/** The groups that a user gets at the next login, by id. */
export async function groupsOf(root: string, user: string): Promise<Map<number, string>> {
  const primary = (await rows(root, 'passwd')).find(([name]) => name === user)?.[3];
  const own = (await rows(root, 'group')).filter(
    ([, , id, members = '']) => id === primary || members.split(',').includes(user),
  );
  return new Map(own.map(([name = '', , id]) => [Number(id), name]));
}

/** The name of a group, or its id if it has none. */
export async function groupName(root: string, gid: number): Promise<string> {
  return (await rows(root, 'group')).find(([, , id]) => Number(id) === gid)?.[0] ?? String(gid);
}

/** The lines of a file in /etc, such as `passwd`, each split into its fields. */
async function rows(root: string, file: string): Promise<string[][]> {
  return ((await textOf(root, 'etc', file)) ?? '').split('\n').map((line) => line.split(':'));
}
