/** The sections of the page, in the order of the menu. */

import type { FunctionComponent } from 'preact';
import { governedProjects, seesCluster } from '../live/caller.ts';
import { ClusterPage } from '../pages/cluster.ts';
import { EventsPage } from '../pages/events/list.ts';
import { HostPage } from '../pages/host/detail.ts';
import { HostsPage } from '../pages/host/list.ts';
import { ImagesPage } from '../pages/images.ts';
import { LocksPage, ProjectsPage, SetsPage, TokensPage } from '../pages/plain-tables.ts';
import { RolloutPage, RolloutsPage } from '../pages/rollouts.ts';
import { VmsPage } from '../pages/vm/list.ts';
import { VolumesPage } from '../pages/volumes.ts';
import { onDemand } from '../parts/on-demand.ts';

export interface Section {
  readonly path: string;
  readonly title: string;
  readonly page: FunctionComponent;
  /** The page of `PATH/NAME`. */
  readonly detail?: FunctionComponent<{ name: string }>;
  /** Set if it needs a role in the whole cluster. */
  readonly wide?: true;
  /** Set if it is for admins and the owners of projects. */
  readonly governs?: true;
  /** Set if it begins a group in the menu. */
  readonly apart?: true;
  /** An SVG path in a square of 16. */
  readonly icon: string;
}

const lazyPage = (name: `${'Audit' | 'Backups' | 'Devices' | 'Networks' | 'Settings' | 'Users' | 'WhatIf'}Page`) =>
  onDemand<object>(null, async () => (await import('../pages/later/pages.ts'))[name]);

export const SECTIONS: readonly Section[] = [
  {
    path: '/',
    title: 'Cluster',
    page: ClusterPage,
    icon: 'M6 2h4v4H6zM1.5 10h4v4h-4zM10.5 10h4v4h-4zM7 6l-3 4M9 6l3 4M6 12h4',
  },
  {
    path: '/vms',
    title: 'VMs',
    page: VmsPage,
    detail: onDemand(null, async () => (await import('../pages/vm/detail.ts')).VmPage),
    icon: 'M8 1.5l6 3v7l-6 3l-6-3v-7zM2 4.5l6 3l6-3M8 8v6',
  },
  {
    path: '/hosts',
    title: 'Hosts',
    page: HostsPage,
    detail: HostPage,
    wide: true,
    icon: 'M2 2h12v5H2zM2 9h12v5H2zM4.5 4.5h1M4.5 11.5h1',
  },
  {
    path: '/volumes',
    title: 'Volumes',
    page: VolumesPage,
    icon: 'M3 4c0-3 10-3 10 0S3 7 3 4v8c0 3 10 3 10 0V4M3 8c0 3 10 3 10 0',
  },
  {
    path: '/images',
    title: 'Images',
    page: ImagesPage,
    icon: 'M2 8a6 6 0 1 0 12 0A6 6 0 1 0 2 8M6.5 8a1.5 1.5 0 1 0 3 0a1.5 1.5 0 1 0-3 0',
  },
  {
    path: '/backups',
    title: 'Backups',
    page: lazyPage('BackupsPage'),
    detail: onDemand(null, async () => (await import('../pages/later/pages.ts')).BackupFilesPage),
    icon: 'M2 3h12v3H2zM3 6v7h10V6M6.5 9h3',
  },
  { path: '/devices', title: 'Devices', page: lazyPage('DevicesPage'), icon: 'M4 6h8v8H4zM5.5 6V2h5v4' },
  {
    path: '/networks',
    title: 'Networks',
    page: lazyPage('NetworksPage'),
    wide: true,
    icon: 'M2 5h12l-3-3M14 11H2l3 3',
  },
  {
    path: '/events',
    title: 'Events',
    page: EventsPage,
    apart: true,
    icon: 'M2 8a6 6 0 1 0 12 0A6 6 0 1 0 2 8M8 5v3l2 2',
  },
  {
    path: '/whatif',
    title: 'What if',
    page: lazyPage('WhatIfPage'),
    wide: true,
    icon: 'M8 14V9L3 3v3M3 3h3M8 9l5-6v3M13 3h-3',
  },
  {
    path: '/rollouts',
    title: 'Rollouts',
    page: RolloutsPage,
    detail: RolloutPage,
    wide: true,
    icon: 'M2 14v-4h4V6h4V2h4v12z',
  },
  { path: '/projects', title: 'Projects', page: ProjectsPage, apart: true, icon: 'M2 3h4l2 2h6v8H2z' },
  {
    path: '/users',
    title: 'Users',
    page: lazyPage('UsersPage'),
    governs: true,
    icon: 'M5 5a3 3 0 1 0 6 0a3 3 0 1 0-6 0M2.5 14c1-5 10-5 11 0',
  },
  {
    path: '/audit',
    title: 'Audit',
    page: lazyPage('AuditPage'),
    governs: true,
    icon: 'M3 2h10v12H3zM6 5h4M6 8h4M6 11h2',
  },
  { path: '/settings', title: 'Settings', page: lazyPage('SettingsPage'), icon: 'M2 5h12M2 11h12M6 3v4M10 9v4' },
  // The menu has these only while they are in use. They are last, so that no other entry moves.
  {
    path: '/follows',
    title: 'Follows',
    page: onDemand(null, async () => (await import('../pages/later/follows.ts')).FollowsPage),
    detail: onDemand(null, async () => (await import('../pages/later/follows.ts')).FollowPage),
    wide: true,
    icon: 'M5 8a3 3 0 1 0 6 0a3 3 0 1 0-6 0M1 8h4M11 8h4',
  },
  { path: '/sets', title: 'Sets', page: SetsPage, icon: 'M2 6h8v8H2zM6 3V2h8v8h-1' },
  { path: '/locks', title: 'Locks', page: LocksPage, wide: true, icon: 'M3 7h10v7H3zM5 7V5a3 3 0 0 1 6 0v2' },
  {
    path: '/tokens',
    title: 'Tokens',
    page: TokensPage,
    wide: true,
    icon: 'M2 11a3 3 0 1 0 6 0a3 3 0 1 0-6 0M7 9l6-7M11 5l2 2',
  },
];

/**
 * Whether the user may open a section. `governs` needs the role admin or owner, and `wide` needs a role in the whole
 * cluster.
 */
export const mayOpen = ({ wide, governs }: Section): boolean =>
  governs ? governedProjects().length > 0 : !wide || seesCluster();
