// program.go compares the code of virtual nodes with the program that runs.

package founding

import (
	"crypto/sha256"
	"fmt"
	"io"

	"concordat/node/attest/platform"
)

// ProgramDigest returns the host data of a virtual node that this program runs.
func ProgramDigest() (string, error) {
	program, err := platform.LocalDevices().Program()
	if err != nil {
		return "", err
	}
	defer program.Close()
	h := sha256.New()
	_, err = io.Copy(h, program)
	return fmt.Sprintf("%x", h.Sum(nil)), err
}

// IsOtherProgram reports whether virtual nodes run another program than this one.
func (c *Code) IsOtherProgram() bool {
	if c.Platform != platform.Virtual || c.HostData == "" {
		return false
	}
	digest, err := ProgramDigest()
	return err == nil && digest != c.HostData
}

// UnlistedProgram returns the digest of this program if nodes are virtual and the ledger does not
// list it for them, and else "".
func (p *Present) UnlistedProgram() string {
	digest, err := ProgramDigest()
	if p.Code.Platform != platform.Virtual || err != nil || p.ListsProgram(digest) {
		return ""
	}
	return digest
}
