// platform.go refuses a file that asks for more than the machine has.

package config

import (
	"errors"
	"strings"
)

// CheckEnclave refuses to run unprotected with a file of CCF 2 to 6 that asks for an enclave.
// isVirtual says whether the node has found no hardware.
func (n *Node) CheckEnclave(isVirtual bool) error {
	section, _ := n.Enclave.(map[string]any)
	platform, _ := section["platform"].(string)
	kind, _ := section["type"].(string) // CCF 2 and 3 have only this: Release, Debug or Virtual
	asks := platform+kind != "" && !strings.EqualFold(platform, "Virtual") &&
		!strings.EqualFold(kind, "Virtual")
	if asks && isVirtual && n.Attestation.Platform == "" {
		return errNoEnclave
	}
	return nil
}

var errNoEnclave = errors.New("enclave: the file asks for an enclave, and this machine has none: start the node on a confidential machine, or set attestation.platform to Virtual, which protects nothing")

// UsesSealing reports whether the node seals or unseals ledger secrets.
func (n *Node) UsesSealing() bool {
	return n.Output.Sealed != "" || n.Command.Type != "Auto" && n.Command.Recover.PreviousSealed != ""
}

// CheckSealing refuses a file that needs sealing on a machine without it.
func (n *Node) CheckSealing(canSeal bool) error {
	if n.UsesSealing() && !canSeal {
		return errNoSealing
	}
	return nil
}

var errNoSealing = errors.New("output_files.sealed_ledger_secret_location, command.recover.previous_sealed_ledger_secret_location, sealing_recovery: this platform cannot seal: leave them out and recover with the members' shares, or name attestation.virtual_sealing_key_file on the virtual platform")
