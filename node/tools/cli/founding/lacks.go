// lacks.go tells a founder which protections the defaults leave out.

package founding

import (
	"fmt"
	"io"

	"concordat/node/attest/platform"
	"concordat/node/tools/govern/founding"
)

// listLacks returns one sentence for each protection that a service will not have.
func listLacks(c *founding.Charter) (list []string) {
	if c.Code.Platform == platform.Virtual {
		list = append(list, "enclaves: each operator can read and change everything (--platform)")
	}
	if !c.Rules.Closed {
		list = append(list, "access control: anybody who reaches a node can copy the encrypted ledger (--closed)")
	}
	if !c.IsPostQuantum() {
		list = append(list, "post-quantum secrecy: a quantum computer could decrypt a copy of the ledger (all members' `init member --post-quantum`)")
	}
	return list
}

func writeLacks(w io.Writer, c *founding.Charter) {
	for i, lack := range listLacks(c) {
		if i == 0 {
			fmt.Fprintln(w, "\nfor production, this service lacks:")
		}
		fmt.Fprintln(w, "  "+lack)
	}
}
