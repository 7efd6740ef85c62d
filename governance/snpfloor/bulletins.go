package snpfloor

import "concordat/governance/tables"

// AliasBulletin is about memory modules that show one cell at two addresses. A report shows its fix
// in a bit of PLATFORM_INFO and not in a version, so no floor has it.
const AliasBulletin = "AMD-SB-3015"

// bulletins are those whose fixes the floor of every release has. docs/spec/platforms.md has the
// sources. The list must not grow, for stored data: an invitation stays valid under a later floor,
// and followers compare the flaws of a node with those that they have stored.
var bulletins = [...]string{"AMD-SB-3019", "AMD-SB-3020", "AMD-SB-3027"}

// fix has the patch levels that a bulletin names, zero for none.
type fix struct{ snp, microcode uint64 }

// fixes has the fix of each bulletin, by CPUID. Each stepping counts its own microcode levels.
var fixes = map[string][len(bulletins)]fix{
	"00a00f11": {{0x18, 0xdb}, {snp: 0x1b}, {microcode: 0xde}},      // Milan
	"00a00f12": {{0x18, 0x44}, {snp: 0x1b}, {microcode: 0x47}},      // Milan-X
	"00a10f11": {{0x17, 0x54}, {snp: 0x1b}, {microcode: 0x56}},      // Genoa
	"00a10f12": {{0x17, 0x4f}, {snp: 0x1b}, {microcode: 0x51}},      // Genoa-X
	"00aa0f02": {{0x17, 0x19}, {snp: 0x1b}, {microcode: 0x1b}},      // Bergamo, Siena
	"00b00f21": {{microcode: 0x47}, {snp: 0x04}, {microcode: 0x51}}, // Turin
	"00b10f10": {{}, {snp: 0x04}, {microcode: 0x4e}},                // Turin dense
}

// Builtin returns the floor of all known processors: the lowest versions that have every fix.
func Builtin() Floor {
	floor := Floor{}
	for cpuid, list := range fixes {
		least, _ := Split(cpuid, "0000000000000000") // known processors have a layout
		for _, f := range append(list[:], laterFixes[cpuid]) {
			*least.SNP = max(*least.SNP, f.snp)
			*least.Microcode = max(*least.Microcode, f.microcode)
		}
		floor[cpuid] = least.Hex()
	}
	return floor
}

func isBelow(have *uint64, want uint64) bool { return have != nil && *have < want }

// Unfixed returns those of the first bulletins whose fixes a version lacks. It has none for an
// unknown processor.
func Unfixed(cpuid string, v tables.TCBVersion) (names []string) {
	for i, f := range fixes[cpuid] {
		if isBelow(v.SNP, f.snp) || isBelow(v.Microcode, f.microcode) {
			names = append(names, bulletins[i])
		}
	}
	return names
}

// UnknownProcessor is the flaw of a processor that the built-in floor does not have.
const UnknownProcessor = "unknown processor"

// Flaws returns why a version is below the floor of every release: Unfixed, or UnknownProcessor.
func Flaws(cpuid string, v tables.TCBVersion) []string {
	if _, known := fixes[cpuid]; !known {
		return []string{UnknownProcessor}
	}
	return Unfixed(cpuid, v)
}
