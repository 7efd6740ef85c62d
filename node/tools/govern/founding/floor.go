// floor.go has a charter's floor for AMD's firmware.

package founding

import (
	"fmt"
	"maps"
	"strings"

	"concordat/governance/snpfloor"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/node/attest"
	"concordat/node/cluster/membership"
)

// IsSNP reports whether the nodes run on AMD's processors.
func (c *Code) IsSNP() bool { return platforms[c.Platform].format.IsSNP() }

// isFirmwareWord reports whether a word of --allow has the form CPUID:VERSION.
func isFirmwareWord(word string) bool { return strings.Contains(word, ":") }

// Minimums returns the floor of a valid charter as --allow lowers it, nil if there is none.
func (c *Code) Minimums() snpfloor.Floor {
	if len(c.Floor) == 0 {
		return nil
	}
	floor := maps.Clone(c.Floor)
	for _, word := range c.Flaws {
		cpuid, version, _ := strings.Cut(word, ":")
		if allowed, err := snpfloor.Split(cpuid, version); err == nil {
			floor.Lower(cpuid, allowed)
		}
	}
	return floor
}

// validateFloor refuses a floor that was lowered in another way than by --allow. It does not demand
// the newest fixes, for stored data: an invitation has the floor of its founder's release.
func (c *Code) validateFloor() error {
	if len(c.Floor) > 0 && !c.IsSNP() {
		return fmt.Errorf("the platform %s has no floor for AMD's firmware", c.Platform)
	}
	rows, err := c.Floor.Rows()
	if err != nil {
		return fmt.Errorf("the floor for AMD's firmware: %w", err)
	}
	for cpuid, row := range rows {
		if unfixed := snpfloor.Unfixed(cpuid, row); len(unfixed) > 0 {
			return fmt.Errorf("the floor of processor %s lacks the fix of %s, and only --allow may lower it", cpuid, unfixed[0])
		}
	}
	return nil
}

func (c *Code) validateFirmwareWord(word string) error {
	if len(c.Floor) == 0 {
		return fmt.Errorf("%.40q cannot be allowed: there is no floor for AMD's firmware to lower", word)
	}
	cpuid, version, _ := strings.Cut(word, ":")
	if _, err := (snpfloor.Floor{cpuid: version}).Rows(); err != nil {
		return fmt.Errorf("--allow: %w", err)
	}
	return nil
}

// addFloor gives a charter the built-in floor. A founding that began with an earlier one, or with
// none, is repeated as it was, so that its fingerprint stays.
func (f *Folder) addFloor(c *Charter) {
	if !c.Code.IsSNP() {
		return
	}
	if begun, err := f.ReadInvitation(); err == nil && f.HasNode() {
		c.Code.Floor = begun.Code.Floor
		if c.Fingerprint() == begun.Fingerprint() {
			return
		}
	}
	c.Code.Floor = snpfloor.Builtin()
}

// checkFirmware refuses a node that is below the floor, if there is one.
func (c *Code) checkFirmware(claims *attest.Claims) error {
	if len(c.Floor) == 0 {
		return nil
	}
	have, err := membership.TCBVersion(claims.TCB)
	if err != nil {
		return mismatch("the firmware of its node: %v", err)
	}
	if !c.Minimums().Admits(claims.TCB.CPUID, have) {
		return mismatch("its node has the firmware %s:%s, which is below the floor",
			claims.TCB.CPUID, have.HexString)
	}
	return nil
}

// checkMinimums refuses a first entry that lets nodes below the floor join. A stricter one passes.
func (c *Charter) checkMinimums(ws ledger.WriteSet) error {
	floor := c.Code.Minimums()
	if floor == nil {
		return nil
	}
	rows, err := decodeRows[tables.TCBVersion](ws, tables.SNPTCB.Name)
	if err != nil {
		return err
	}
	for cpuid, row := range rows {
		if !floor.Admits(cpuid, row) {
			return mismatch("it admits firmware below the floor, %s on processor %.20q", row.Hex(), cpuid)
		}
	}
	return nil
}

// verifyJoiners holds the nodes that an entry trusts to the floor.
func (r *reader) verifyJoiners(ws ledger.WriteSet) error {
	if len(r.charter.Code.Floor) == 0 {
		return nil
	}
	for id := range rawRows(ws, tables.Nodes.Name) {
		row, trusted := r.nodes[id]
		if !trusted {
			continue
		}
		claims, err := r.pastVerifier.Verify(membership.EvidenceOf(&row.QuoteInfo))
		if err != nil {
			return mismatch("the evidence of node %.8q does not verify: %v", id, err)
		}
		if err := r.charter.Code.checkFirmware(claims); err != nil {
			return err
		}
	}
	return nil
}
