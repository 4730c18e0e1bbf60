/** The form that registers a host's hardware or folder as a named device. */
import type { HardwareView, HostDevices } from '@n3x/core/api/device-routes';
import { mappingText } from '@n3x/core/model/device/device-uses';
import { NAME, projectChoice } from './common-fields.ts';
import { commandLine, type Form, step } from './form.ts';

/**
 * Returns the flags that identify the hardware. A USB device is identified by its serial number if it has one, so that
 * it may change its port.
 */
function flagsOf({ type, address, id, serial }: HardwareView) {
  if (type === 'pci') return { pci: address };
  return serial === null ? { usb: address } : { usb: id, serial };
}

/** `device create`. Without hardware it shares a folder. */
export async function addDevice({ host, shareRoots }: HostDevices, hardware?: HardwareView): Promise<Form> {
  const project = await projectChoice('vm.create');
  const hint = `Within shares.roots of the host's configuration: ${shareRoots.join(', ') || 'it has none yet'}.`;
  return {
    title: hardware ? `Add ${hardware.address} of ${host}` : `Share a folder of ${host}`,
    submit: 'Add',
    intro:
      'VMs of the project can then use it by this name. Give it the same name on other hosts, and they can run there too.',
    fields: () => [NAME, project.field, !hardware && { name: 'folder', label: 'Folder', required: true, hint }],
    steps: (values) => {
      const { name = 'NAME', folder = 'FOLDER' } = values;
      const deviceFlags = hardware ? flagsOf(hardware) : { folder: folder.replace(/\/+$/, '') };
      const projects = [project.of(values)];
      return [
        step(
          commandLine('device create', [name], { host, ...deviceFlags, grant: projects }),
          'mapDevice',
          () => ({ params: { name, host }, body: { ...deviceFlags, projects } }),
          ({ mapping }) => ({ effects: [`${name} is ${mappingText(mapping)}.`] }),
        ),
      ];
    },
  };
}
