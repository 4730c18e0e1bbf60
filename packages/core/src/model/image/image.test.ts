import t from 'tap';
import { describeIssues, issueLine } from '../issues.ts';
import { imageSourceSchema } from './image.ts';

t.test('a wrong URL gets a way out, and is repeated without its password and query', async (t) => {
  for (const url of [
    'https://me:secret@images.invalid/a b?secret',
    'https://me:a/secret#@images.invalid/a',
    'https://me:secret?secret@images.invalid/ä',
    'ftp://me:secret@images.invalid/a',
  ]) {
    const source = { type: 'url', url };
    const { error } = imageSourceSchema.safeParse(source);
    const line = issueLine(error ? describeIssues(error, imageSourceSchema, source) : []);
    t.match(line, /%20 for a space|must be like https/);
    t.notMatch(line, 'secret');
  }
});
