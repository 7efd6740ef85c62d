//go:build integration

package apps

import (
	"encoding/hex"

	"concordat/tests/fixture"
)

// checkSNPEvidence gives scripts the evidence of a real machine on Azure.
func checkSNPEvidence(t *tester) {
	const f = `snp_attestation.verifySnpAttestation`
	t.expectThrows(f+`()`, "TypeError: Passed 0 arguments, but expected between 2 and 4",
		f+`("a", "b")`, "TypeError: ArrayBuffer object expected",
		f+`(new ArrayBuffer(1), new ArrayBuffer(1))`,
		"RangeError: Input SEV-SNP attestation report is not of expected size 1184: 1")
	file := func(parts ...string) string {
		return `new Uint8Array("` + hex.EncodeToString(fixture.Read(t,
			append([]string{"attestation"}, parts...)...)) +
			`".match(/../g).map((h) => parseInt(h, 16))).buffer`
	}
	report, chain, uvm := file("snp", "npm.bin"), file("snp", "npm.endorsements.bin"),
		file("snp", "npm.uvm.cose")
	call := func(arguments string) string { return f + `(` + arguments + `)` }
	view := func(arguments string) string {
		return `((r) => { ` + bytesPrelude + ` const a = r.attestation;
			return [a.version, a.vmpl, a.policy.debug, a.policy.migrate_ma, a.flags.signing_key, a.cpuid_fam_id, a.cpuid_mod_id, a.reported_tcb, a.platform_info.smt_en === a.plaform_info.smt_en,
				hex(a.measurement).slice(0, 8), hex(a.host_data).slice(0, 8), hex(a.report_data).slice(0, 8), a.signature.r.byteLength, r.uvm_endorsements] })(` + call(arguments) + `)`
	}
	const said = `[3, 0, 0, 0, 0, 25, 1, "db18000000000004", true, "5feee30d", "4f4448c6", "7a6a68c0", 72, `
	t.expectValues(view(report+`, `+chain), said+`undefined]`,
		view(report+`, `+chain+`, `+uvm+`, "db18000000000004"`), said+`{
			did: "did:x509:0:sha256:I__iuL25oXEVFdTP_aBLx_eT1RPHbCQ_ECBQfYZpt9s::eku:1.3.6.1.4.1.311.76.59.1.2", feed: "ContainerPlat-AMD-UVM", svn: "101" }]`,
		view(report+`, `+chain+`, undefined, undefined`), said+`undefined]`)
	// the first report has another measurement
	t.expectThrows(call(`((b) => { new Uint8Array(b)[0x90] ^= 1; return b })(`+report+`), `+
		chain), "RangeError: ",
		call(report+`, `+chain+`, `+file("uvm", "int_svn.cose")), "RangeError: ",
		call(report+`, `+chain+`, undefined, "dc18000000000004"`), "RangeError: ",
		call(report+`, `+file("snp", "milan.pem")), "RangeError: ",
		call(file("snp", "v2_format_milan.bin")+`, `+chain),
		"RangeError: SEV-SNP: Attestation version is 2 ")
}
