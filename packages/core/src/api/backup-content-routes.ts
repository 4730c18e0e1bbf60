/** Routes that read single files from a backup or a snapshot; `routes.ts` joins them with all others. */
import { z } from 'zod';
import { nameSchema } from '../model/names.ts';
import { routeTable } from './route.ts';
import { READ } from './route-errors.ts';
import { SLOW } from './slow-work.ts';

/** Maximum number of files in one answer. */
const PAGE_MAX = 1000;

const guestFileSchema = z.object({
  /** May contain any characters. Bytes that are not valid UTF-8 become U+FFFD. */
  name: z.string(),
  type: z.enum(['file', 'directory', 'link', 'special', 'damaged']),
  bytes: z.number(),
  /** The permission bits. */
  mode: z.number(),
  uid: z.number(),
  gid: z.number(),
  modifiedAtMs: z.number(),
  /** Where a link points. */
  target: z.string().optional(),
});
export type GuestFile = z.infer<typeof guestFileSchema>;

const fileListSchema = z.object({
  /** The file that the path resolves to. Its name is the full path, with links resolved. */
  file: guestFileSchema,
  /** A page of its content if it is a directory, sorted by name. */
  files: z.array(guestFileSchema),
  /** Number of entries in the directory, across all pages. */
  total: z.int(),
  /** All file systems. `places` lists their mount points in the guest. */
  filesystems: z.array(z.object({ name: z.string(), type: z.string(), places: z.array(z.string()) })),
  /** Describes the entries that are missing from the listing because they cannot be read. */
  notes: z.array(z.string()),
});
/** The file at a path in a guest, with its entries if it is a directory. */
export type FileList = z.infer<typeof fileListSchema>;

const sourceSchema = z.strictObject({
  /** The id of a backup, or the full name of a VM, which means its newest backup. With `snapshot`, only the name. */
  backup: z.string().min(1).max(128),
  target: nameSchema.optional(),
  /** The name or the id of a snapshot of that VM, which is read instead of a backup. */
  snapshot: nameSchema.optional(),
});

/** A {@link FileList} with its origin. `source` has ids, so further requests with it read the same data. */
export const backupFilesSchema = fileListSchema.extend({ source: sourceSchema, vm: z.string(), atMs: z.number() });
/** A {@link FileList} with its origin. */
export type BackupFiles = z.infer<typeof backupFilesSchema>;

const locationSchema = sourceSchema.extend({
  /** Makes the path start at the top of this file system, instead of the guest's root. */
  filesystem: z.string().min(1).max(256).optional(),
  path: z
    .string()
    .max(4096)
    .refine((path) => path.startsWith('/') && !path.includes('\0'), 'give an absolute path, like /etc/hosts')
    .default('/'),
});

const access = { action: 'write', resource: 'backup', verb: 'download', anywhere: true } as const;
const PERMISSIONS_NOTE =
  'Also needs `vm.export`, and `backup.restore` for a backup or `volume.restore` for a snapshot.';
const errors = [
  ...READ,
  'N3X_NOT_FOUND',
  'N3X_CONFLICT',
  'N3X_REFUSED',
  'N3X_UNREACHABLE',
  'N3X_VERSION',
  'N3X_DRIVER',
  'N3X_CORRUPT',
] as const;

/** Routes of single files, by operation id. */
export const BACKUP_CONTENT_ROUTES = routeTable('backups', {
  listBackupFiles: {
    method: 'GET',
    path: '/v1/backups/files',
    slow: SLOW.guestFiles,
    summary: 'List a directory in a backup or a snapshot',
    description: `The first request starts a small guest on the host, so give it a long time limit. ${PERMISSIONS_NOTE}`,
    access,
    query: locationSchema.extend({
      offset: z.coerce.number().int().min(0).default(0),
      limit: z.coerce.number().int().min(0).max(PAGE_MAX).default(PAGE_MAX),
      /** Returns only the error that has just aborted the download of this path. */
      why: z.literal('broken').optional(),
    }),
    answer: { type: 'json', schema: backupFilesSchema },
    errors,
  },
  getBackupFile: {
    method: 'GET',
    path: '/v1/backups/file',
    slow: SLOW.guestFiles,
    summary: 'Get a file from a backup or a snapshot',
    description: `A directory comes as a GNU tar archive, whose names you must not trust. After a failure the answer breaks off, and the list of the same path with \`why=broken\` has the error. ${PERMISSIONS_NOTE}`,
    access,
    query: locationSchema,
    answer: { type: 'bytes', mediaType: 'application/octet-stream' },
    errors,
  },
});
