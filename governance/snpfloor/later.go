package snpfloor

import (
	"encoding/hex"
	"fmt"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger/cose"
)

// The newest bulletins. The floor of a new service has their fixes, and that of a running one may
// lack them. docs/spec/platforms.md has the sources.
const (
	laterSNPBulletin       = "AMD-SB-3059"
	laterMicrocodeBulletin = "AMD-SB-3061"
)

// laterFixes has the levels of those two bulletins, zero where none is known.
var laterFixes = map[string]fix{
	"00a00f11": {snp: 0x1f},  // Milan
	"00a00f12": {snp: 0x1f},  // Milan-X
	"00a10f11": {0x1e, 0x5b}, // Genoa
	"00a10f12": {0x1e, 0x5b}, // Genoa-X
	"00aa0f02": {0x1e, 0x1f}, // Bergamo, Siena
	"00b00f21": {0x08, 0x76}, // Turin
	"00b10f10": {snp: 0x08},  // Turin dense
}

// UnfixedLater returns those of the newest bulletins whose fixes a version lacks.
func UnfixedLater(cpuid string, v tables.TCBVersion) (names []string) {
	if isBelow(v.SNP, laterFixes[cpuid].snp) {
		names = append(names, laterSNPBulletin)
	}
	if isBelow(v.Microcode, laterFixes[cpuid].microcode) {
		names = append(names, laterMicrocodeBulletin)
	}
	return names
}

// AllUnfixed returns all known bulletins whose fixes a version lacks.
func AllUnfixed(cpuid string, v tables.TCBVersion) []string {
	return append(Unfixed(cpuid, v), UnfixedLater(cpuid, v)...)
}

// Fields of an attestation report (AMD's publication 56860).
const (
	reportedTCBAt = 0x180
	cpuidAt       = 0x188 // family, model and stepping
	launchTCBAt   = 0x1f0
	tcbBytes      = 8
)

// UnfixedInQuote is AllUnfixed for the quote of a node that the service has verified. Each level
// counts as it is now or was at the launch, whichever is lower. Other platforms have none.
func UnfixedInQuote(format tables.QuoteFormat, quote []byte) []string {
	report := quote
	if format == tables.QuoteAzureSNP { // a list that begins with the report
		r := cose.NewCBORReader(quote)
		r.ExpectMajor(cose.MajorArray)
		report = r.ReadByteString()
	} else if format != tables.QuoteSNP {
		return nil
	}
	if len(report) < launchTCBAt+tcbBytes {
		return nil
	}
	family, model, stepping := report[cpuidAt], report[cpuidAt+1], report[cpuidAt+2]
	cpuid := fmt.Sprintf("0%02x%x0f%x%x", family-0xf, model>>4, model&0xf, stepping)
	lowest := make([]byte, tcbBytes)
	for i := range lowest {
		lowest[i] = min(report[reportedTCBAt+i], report[launchTCBAt+i])
	}
	slices.Reverse(lowest)
	version, _ := Split(cpuid, hex.EncodeToString(lowest)) // an unknown processor has no bulletins
	return AllUnfixed(cpuid, version)
}
