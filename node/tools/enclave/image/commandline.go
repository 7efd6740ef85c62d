package image

import "fmt"

// DigestsFor returns the name and content of the file that makes an image's own firmware start
// this kernel and initrd with the manifest's command line. The digests are measured, so other
// inputs than the image's give another measurement.
func (m *Manifest) DigestsFor(firmware, kernel, initrd []byte) (string, []byte, error) {
	hashes := payload{kernel: kernel, initrd: initrd, commandLine: m.CommandLine}.hashes()
	if m.For == SNP {
		return DigestsFile, hashes.encode(), nil
	}
	f, err := parseTDVF(firmware)
	if err != nil {
		return "", nil, fmt.Errorf("the firmware %w", err)
	}
	return FirmwareFile, f.withHashes(hashes).file, nil
}
