// hardware.go has the arguments for SEV-SNP and TDX. They follow QEMU's sources, and have not run
// on hardware.
//
// A later argument cannot change an object of QEMU. It can add a second one, and make the machine
// use that: of two values for an option of -machine, the last one counts.

package tamper

import (
	"bytes"
	"encoding/base64"
	"fmt"

	"concordat/node/tools/enclave/image"
)

// The objects of `concordat image run`, under another name.
const (
	snpGuest = "sev-snp-guest,id=other,cbitpos=51,reduced-phys-bits=1,kernel-hashes=on"
	tdxGuest = `{"qom-type":"tdx-guest","id":"other","attributes":%d,"quote-generation-socket":` +
		`{"type":"unix","path":"/var/run/tdx-qgs/qgs.socket"}}`
)

// QEMU's defaults, with the bit for debugging.
const (
	snpDebugPolicy     = 0x30000 | 1<<19
	tdxDebugAttributes = 1<<28 | 1
)

// OtherHostData returns a boot in which SEV-SNP hardware starts the node with other host data.
func OtherHostData(imageDir string) Boot {
	hostData := base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{1}, 32))
	return guestBoot("other-host-data", imageDir, snpGuest+",host-data="+hostData)
}

func debugBoot(imageDir string, target image.Target) Boot {
	if target == image.TDX {
		return guestBoot(Debug, imageDir, fmt.Sprintf(tdxGuest, tdxDebugAttributes))
	}
	return guestBoot(Debug, imageDir, fmt.Sprintf("%s,policy=%#x", snpGuest, snpDebugPolicy))
}

func guestBoot(name, imageDir, object string) Boot {
	args := []string{"-object", object, "-machine", "confidential-guest-support=other"}
	return Boot{Name: name, Image: imageDir, Args: args, Altered: true}
}

// backendArgs replaces the machine's memory backend, whose size must be that of -m.
func backendArgs(sizeMiB int64) []string {
	return []string{
		"-object", fmt.Sprintf("memory-backend-memfd,id=little,share=on,size=%dM", sizeMiB),
		"-machine", "memory-backend=little",
	}
}
