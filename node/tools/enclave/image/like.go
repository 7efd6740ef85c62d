// like.go takes from a machine's quote the registers that a member cannot compute.

package image

import (
	"encoding/hex"
	"fmt"

	"concordat/node/attest/dcap"
)

// QuotedRegister is a register of the machine that an image is measured like.
type QuotedRegister struct {
	Name      string `json:"name"`
	Quoted    string `json:"quoted"`
	Predicted string `json:"predicted"`
	// Copied says that the measurement has the quoted value, and not the predicted one.
	Copied bool `json:"copied"`
}

// tdxRegisters has the names of the registers that tdxValues returns.
var tdxRegisters = []string{"mrtd", "rtmr0", "rtmr1", "rtmr2", "rtmr3"}

func tdxValues(td *dcap.TD) [][48]byte { return append([][48]byte{td.MRTD}, td.RTMR[:]...) }

// measureLike returns the predicted registers with the firmware's two from a quote, and how all
// compare. It refuses a quote with zeros where something must be measured.
func measureLike(predicted, quoted *dcap.TD) (*dcap.TD, []QuotedRegister, error) {
	listed := *predicted
	listed.MRTD, listed.RTMR[0] = quoted.MRTD, quoted.RTMR[0]
	var registers []QuotedRegister
	for i, name := range tdxRegisters {
		want, got := tdxValues(predicted)[i], tdxValues(quoted)[i]
		if got == [48]byte{} && want != got {
			return nil, nil, fmt.Errorf("the quote's %s is zero, so it measures nothing: take the quote of a machine that started this build, under a firmware that measures the kernel", name)
		}
		registers = append(registers, QuotedRegister{
			Name: name, Quoted: hex.EncodeToString(got[:]), Predicted: hex.EncodeToString(want[:]),
			Copied: tdxValues(&listed)[i] != want,
		})
	}
	return &listed, registers, nil
}

// checkMemory refuses a quote of this firmware that shows another of the usual sizes. The manifest
// would name a size that its measurement does not admit.
func (f *tdvf) checkMemory(quoted *dcap.TD, memoryMiB int) error {
	if quoted == nil || quoted.MRTD != f.mrtd() {
		return nil
	}
	const stepMiB = 256
	variables := f.variablesDigest()
	for size := MinMemoryMiB; size <= MaxMemoryMiB; size += stepMiB {
		if size != memoryMiB && f.rtmr0(size, variables) == quoted.RTMR[0] {
			return fmt.Errorf("the quote is of this image with another size than %dMB: build with MEMORY=%dMB, which needs no quote",
				memoryMiB, size)
		}
	}
	return nil
}
