/**
 * The port for the backup jobs of one host: its work with backup targets and exported files. Actions are messages:
 * `perform` returns immediately, and the outcome comes back as a `backupDone` input. Actions end when n3xd exits. A job
 * has at most one action at a time, but several jobs may use the same target at once.
 *
 * A step is an intermediate restic snapshot of a long backup, on which the next run builds. A slice is one of the parts
 * in which a check reads a repository. A template is an image that was made from a VM.
 */
import type { Cursor, Manifest } from '../model/backup/backup-job.ts';
import type { BackupTarget, Slices, StateResult } from '../model/backup/backup-target.ts';
import type { Listing, StoredBackup } from '../model/backup/stored-backup.ts';
import type { Image } from '../model/image/image.ts';
import type { Snapshot } from '../model/snapshot/snapshot.ts';
import type { HostVolume, VmVolume } from '../model/volume/volume.ts';

/** A VM as of one moment. */
interface CapturedVm {
  readonly manifest: Manifest;
  /** Undefined for a VM without volumes. */
  readonly snapshot: Snapshot | undefined;
}

/**
 * A volume that a job fills with data. If it has a `mirror`, that device is open for epoch 0, before any VM has used
 * it. Without `origin`, it has its data already.
 */
export type FilledVolume = HostVolume & Pick<VmVolume, 'mirror' | 'origin'>;

/** What a repository records about a backup, apart from its manifest. */
export type BackupFacts = Pick<StoredBackup, 'cluster' | 'order' | 'schedule' | 'scheduleIndex'>;

/** One action of the job `job`. */
export type BackupAction = { readonly job: string } & (
  | ({
      /** Store a VM. After a failure, the repository may have steps, unused data, or even the whole backup. */
      readonly type: 'save';
      readonly target: BackupTarget;
      readonly facts: BackupFacts;
      /** Whether to store the cluster's state after the VM. */
      readonly withState?: boolean;
      /** Templates on this host to store after the VM, unless the target already has them. */
      readonly templates?: readonly Image[];
      /** An earlier backup, and the snapshot from which it was made. Either may be gone. */
      readonly parent?: {
        readonly id: string;
        readonly base: Snapshot | undefined;
        readonly baseId?: string | undefined;
      };
    } & CapturedVm)
  /** Send a VM to the job's client. */
  | ({ readonly type: 'export'; readonly target?: undefined } & CapturedVm)
  /**
   * Create volumes with the data of a backup. None of them exists until all data has passed its checks. Resumes where
   * an earlier action for these volumes stopped.
   */
  | {
      readonly type: 'restore';
      readonly target: BackupTarget;
      readonly backup: string;
      readonly volumes: readonly FilledVolume[];
      /** Set if nothing may be written outside of the pools. A shared folder then stays empty. */
      readonly isTest?: true;
    }
  /** Like `restore`, but from a file that the job's client sends. */
  | { readonly type: 'import'; readonly target?: undefined; readonly volumes: readonly FilledVolume[] }
  /** Check the structure of a repository. Then read one backup, or all data. */
  | {
      readonly type: 'verify';
      readonly target: BackupTarget;
      readonly backup: string | undefined;
      /** Check only one slice: the first (`none`), or the next after the slices already done. */
      readonly after?: Slices | 'none';
      /** An earlier action has read the backup up to here. */
      readonly from?: Cursor | undefined;
    }
  /** List the contents of a repository. With `checks`, first check its structure. */
  | { readonly type: 'list'; readonly target: BackupTarget; readonly checks?: boolean }
  // Store the cluster's state, and these templates.
  | { readonly type: 'saveState'; readonly target: BackupTarget; readonly templates?: readonly Image[] }
  /**
   * Copy these restic snapshots from `source` to `target`, and then list `target`. Success does not say that they
   * arrived.
   */
  | {
      readonly type: 'copy';
      readonly target: BackupTarget;
      readonly source: BackupTarget;
      readonly ids: readonly string[];
      /** The number of snapshots that the job copies before and after these. */
      readonly before?: number;
      readonly after?: number;
    }
  /** Delete these backups and steps, and then all data that nothing refers to. It may fail between the two. */
  | {
      readonly type: 'forget';
      readonly target: BackupTarget;
      readonly ids: readonly string[];
      /** Whether an append-only server may keep them. */
      readonly mayStay?: boolean;
    }
);

/** One action of this type. */
export type BackupActionOf<T extends BackupAction['type']> = Extract<BackupAction, { type: T }>;

/** The result of a successful action. */
export interface BackupResult {
  /** The new backup, after `save`. `addedBytes` are the bytes that the repository did not have. */
  readonly made?: { readonly id: string; readonly addedBytes: number; readonly hasSteps: boolean };
  /** After `saveState`, and `save` with the state. Its failure does not fail the action. */
  readonly state?: StateResult;
  /**
   * After an action with templates. `saved` lists the templates that the target now has. A failed template does not
   * fail the action.
   */
  readonly templates?: {
    readonly saved: readonly { readonly image: string; readonly backup: string }[];
    readonly added: number;
    /** Whether it may have left steps in the repository. */
    readonly hasSteps: boolean;
    readonly failure?: string;
  };
  /** After a `verify` of one slice: the progress of the check, including that slice. */
  readonly slices?: Slices;
  /** The contents of `target`, after `list` and `copy`. */
  readonly listing?: Listing;
  /** The contents of `source`, after a `copy` without ids. */
  readonly sourceListing?: Listing;
  /** After `copy`: its ids, and why one of them has failed. */
  readonly tried?: { readonly ids: readonly string[]; readonly failure?: string | undefined };
  /** Set after a `forget` that has deleted nothing because the server is append-only. */
  readonly isAppendOnly?: true;
}

/** The end of an action. `message` is one line for users. */
export type BackupOutcome =
  | ({ readonly ok: true } & BackupResult)
  | {
      readonly ok: false;
      readonly message: string;
      readonly isPoolFull?: true;
      readonly isTargetFull?: true;
      /** Set if stored data was wrong or missing. */
      readonly isUnreadable?: true;
      /** Marks a failure that may be transient. Set unless the cause is known to be permanent. */
      readonly isPassing?: true;
    };

/** What the host must implement to do backup jobs. */
export interface BackupPort {
  /** The inputs `backupMoved` and `backupDone` repeat `token`. */
  perform(token: number, action: BackupAction): void;
  /** Ends the action with this token soon. Its outcome still follows. */
  cancel(token: number): void;
}
