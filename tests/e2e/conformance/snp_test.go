//go:build integration

package conformance

import (
	"concordat/governance/tables"
	"concordat/tests/fixture"
)

// checkRecordedSNPMachine fills the tables of AMD SEV-SNP for a real machine on Azure, in the order
// in which a node reads them. The machine's report is about another key, which is checked last.
func checkRecordedSNPMachine(t *tester) {
	const (
		host  = "4f4448c67f3c8dfc8de8a5e37125d807dadcc41f06cf23f615dbd52eec777d10"
		did   = "did:x509:0:sha256:I__iuL25oXEVFdTP_aBLx_eT1RPHbCQ_ECBQfYZpt9s::eku:1.3.6.1.4.1.311.76.59.1.2"
		feed  = "ContainerPlat-AMD-UVM"
		code  = "5feee30d6d7e1a29f403d70a4198237ddfb13051a2d6976439487c609388ed7f98189887920ab2fa0096903a0c23fca1"
		cpuid = "00a00f11"
	)
	read := func(name string) []byte { return fixture.Read(t, "attestation", "snp", name) }
	n := t.newFakeJoiner()
	n.info.QuoteInfo = tables.QuoteInfo{
		Format: tables.QuoteSNP, Quote: read("npm.bin"), Endorsements: read("npm.endorsements.bin"),
		UVMEndorsements: read("npm.uvm.cose"),
	}
	refused := func(status int, text string) {
		t.Helper()
		t.join(n, t.primary()).Refused(status, "InvalidQuote", text)
	}
	vote := func(name string, a args) { t.Helper(); t.passProposal(action{name, a}) }
	refused(401, "Quote host data is not authorised")
	vote("add_snp_host_data", args{"host_data": host, "security_policy": ""})
	refused(401, "UVM endorsements are not authorised")
	vote("add_snp_uvm_endorsement", args{"did": did, "feed": feed, "svn": "102"})
	refused(401, "UVM endorsements are not authorised")
	vote("add_snp_uvm_endorsement", args{"did": did, "feed": feed, "svn": "101"})
	refused(500, "Unknown quote verification error")
	vote("set_snp_minimum_tcb_version_hex", args{"cpuid": cpuid, "tcb_version": "dc18000000000004"})
	refused(500, "Unknown quote verification error")
	vote("set_snp_minimum_tcb_version_hex", args{"cpuid": cpuid, "tcb_version": "db18000000000004"})
	const anotherKey = "Quote report data does not contain node's public key hash"
	refused(401, anotherKey)
	n.info.QuoteInfo.UVMEndorsements = nil
	refused(401, "Quote does not contain known enclave measurement")
	vote("add_snp_measurement", args{"measurement": code})
	refused(401, anotherKey)
	n.info.QuoteInfo.Quote[0x90] ^= 1
	refused(401, "Quote could not be verified")

	policy := t.getGov("/gov/service/join-policy").Must(200)
	policy.HasValue("db18000000000004", "snp", "tcbVersions", cpuid, "hexstring")
	policy.HasValue("101", "snp", "uvmEndorsements", did, feed, "svn")
	vote("remove_snp_measurement", args{"measurement": code})
	vote("remove_snp_uvm_endorsement", args{"did": did, "feed": feed})
	vote("remove_snp_minimum_tcb_version", args{"cpuid": cpuid})
	vote("remove_snp_host_data", args{"host_data": host})
}
