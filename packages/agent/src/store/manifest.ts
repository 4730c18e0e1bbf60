/**
 * LevelDB's manifest: which tables belong to the database.
 *
 * The format (LevelDB, db/version_edit.cc) is a log whose records are edits. Each edit is a sequence of fields, and
 * each field follows its tag, a varint. A table that no edit has added, or that a later edit has removed, is left over
 * from an interrupted flush or merge, complete or not. LevelDB deletes it on opening.
 */
import { Malformed, Reader } from './varint-reader.ts';
import { logRecords } from './write-ahead-log.ts';

/** Fields of an edit by tag. */
const TAG = {
  comparator: 1,
  logNumber: 2,
  nextFileNumber: 3,
  lastSequence: 4,
  compactPointer: 5,
  deletedFile: 6,
  newFile: 7,
  prevLogNumber: 9,
} as const;

/** Numbers of the tables that belong to the database according to a manifest. Undefined when it cannot be parsed. */
export function tablesOf(manifest: Uint8Array): ReadonlySet<number> | undefined {
  const tables = new Set<number>();
  try {
    for (const record of logRecords(manifest)) applyEdit(new Reader(record, 0, record.length), record.length, tables);
  } catch (error) {
    if (error instanceof Malformed) return undefined;
    throw error;
  }
  return tables;
}

function applyEdit(edit: Reader, end: number, tables: Set<number>): void {
  while (edit.at < end) {
    const tag = edit.varint();
    switch (tag) {
      case TAG.comparator:
        edit.slice();
        break;
      case TAG.logNumber:
      case TAG.nextFileNumber:
      case TAG.lastSequence:
      case TAG.prevLogNumber:
        edit.varint();
        break;
      case TAG.compactPointer:
        edit.varint();
        edit.slice();
        break;
      case TAG.deletedFile:
        // Skip its level, here and for a new file.
        edit.varint();
        tables.delete(edit.varint());
        break;
      case TAG.newFile: {
        edit.varint();
        tables.add(edit.varint());
        // Skip its size, first key and last key.
        edit.varint();
        edit.slice();
        edit.slice();
        break;
      }
      default:
        throw new Malformed(`tag ${tag}`);
    }
  }
}
