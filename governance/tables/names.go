// Package tables names the framework's tables and encodes their rows exactly as a CCF 7 service
// does. So auditors, tools and other implementations can read them, and Concordat can read theirs.
//
// Rows of native code are compact JSON with sorted keys, without members that have their default
// value. Rows of the constitution keep the key order of its JavaScript. Reading accepts any order.
// Names and encodings: CCF documentation, "Governance tables"; checked on recorded ledgers.
//
// The package is pure. Handles read and write through a transaction. They fail only if a row does
// not have the type of its table.
package tables

import "concordat/ledger"

// Governance tables. A single-value table has one row, under Z8.
const (
	Constitution                 = "public:ccf.gov.constitution"
	ServiceInfoTable             = "public:ccf.gov.service.info"
	ServiceConfigTable           = "public:ccf.gov.service.config"
	PreviousServiceIdentityTable = "public:ccf.gov.service.previous_service_identity"

	MembersCerts      = "public:ccf.gov.members.certs"
	MembersEncryption = "public:ccf.gov.members.encryption_public_keys"
	MembersInfo       = "public:ccf.gov.members.info"
	MembersAcks       = "public:ccf.gov.members.acks"
	UsersCerts        = "public:ccf.gov.users.certs"
	UsersInfo         = "public:ccf.gov.users.info"

	NodesInfo                = "public:ccf.gov.nodes.info"
	NodesEndorsedCerts       = "public:ccf.gov.nodes.endorsed_certificates"
	NodesCodeIDs             = "public:ccf.gov.nodes.code_ids"
	NodesVirtualMeasurements = "public:ccf.gov.nodes.virtual.measurements"
	NodesVirtualHostData     = "public:ccf.gov.nodes.virtual.host_data"
	NodesSNPMeasurements     = "public:ccf.gov.nodes.snp.measurements"
	NodesSNPHostData         = "public:ccf.gov.nodes.snp.host_data"
	NodesSNPUVM              = "public:ccf.gov.nodes.snp.uvm_endorsements"
	NodesSNPTCB              = "public:ccf.gov.nodes.snp.tcb_versions"
	// NodesIntelTCB is Concordat's own. It lists statuses of outdated Intel platforms that may
	// still join.
	NodesIntelTCB = "public:ccf.gov.nodes.intel.tcb_statuses"
	// NodesReplacement is Concordat's own. Its row is the rule by which a node takes the seat of a
	// dead one without a vote.
	NodesReplacement = "public:ccf.gov.nodes.replacement"
	// CertificateRenewal is Concordat's own. Its row is the rule by which expiring certificates are
	// renewed without a vote.
	CertificateRenewal = "public:ccf.gov.certificates.renewal"
	// ModelsTable is Concordat's own. It has the models that members voted in, by name.
	ModelsTable = "public:ccf.gov.concordat.models"
	// RootRecording is Concordat's own. Its row is the rule by which members record on the ledger
	// the roots that they verified.
	RootRecording = "public:ccf.gov.members.root_recording"
	// RecoveryApproval is Concordat's own. Its row is the rule by which the members' followers open
	// a recovered service without a vote.
	RecoveryApproval = "public:ccf.gov.service.recovery_approval"
	// VacantSeatsTable is Concordat's own. It has the seats that no node has taken yet, by the id
	// of the node that had the seat, or of a founder's operator.
	VacantSeatsTable = "public:ccf.gov.nodes.vacant_seats"
	// AuthorityRequestTable is Concordat's own. An entry that writes its row makes a new
	// certificate authority, and one that removes it ends the authority.
	AuthorityRequestTable = "public:ccf.gov.service.certificate_authority"

	ProposalsTable        = "public:ccf.gov.proposals"
	ProposalsInfoTable    = "public:ccf.gov.proposals_info"
	CoseHistoryTable      = "public:ccf.gov.cose_history"
	RecentProposalsTable  = "public:ccf.gov.cose_recent_proposals"
	HistoryTable          = "public:ccf.gov.history"
	ModulesTable          = "public:ccf.gov.modules"
	ModulesBytecode       = "public:ccf.gov.modules_quickjs_bytecode"
	ModulesEngine         = "public:ccf.gov.modules_quickjs_version"
	InterpreterFlush      = "public:ccf.gov.interpreter.flush"
	JSRuntimeOptions      = "public:ccf.gov.js_runtime_options"
	EndpointsTable        = "public:ccf.gov.endpoints"
	CACertBundlesTable    = "public:ccf.gov.tls.ca_cert_bundles"
	JWTIssuersTable       = "public:ccf.gov.jwt.issuers"
	JWTKeysTable          = "public:ccf.gov.jwt.public_signing_keys_metadata_v2"
	JWTKeysCerts          = "public:ccf.gov.jwt.public_signing_keys_metadata"
	JWTKeysLegacy         = "public:ccf.gov.jwt.public_signing_key"
	JWTKeysLegacyPlural   = "public:ccf.gov.jwt.public_signing_keys"
	JWTKeyIssuerLegacy    = "public:ccf.gov.jwt.public_signing_key_issuer"
	legacyInternalValues  = "public:ccf.internal.values"
	internal              = "public:ccf.internal."
	FrameworkPublicPrefix = "public:ccf."
)

// Internal tables: written by the service itself, never by the constitution.
const (
	SignaturesTable          = internal + "signatures"
	CoseSignaturesTable      = internal + "cose_signatures"
	TreeTable                = internal + "tree"
	RecoverySharesTable      = internal + "recovery_shares"
	HistoricalSecretTable    = internal + "historical_encrypted_ledger_secret"
	EncryptedSecretsTable    = internal + "encrypted_ledger_secrets"
	SubmittedSharesTable     = internal + "encrypted_submitted_shares"
	SnapshotEvidenceTable    = internal + "snapshot_evidence"
	PreviousRootTable        = internal + "previous_service_last_signed_root"
	IdentityEndorsementTable = internal + "previous_service_identity_endorsement"
	LastRecoveryTypeTable    = internal + "last_recovery_type"
	// EarlierEndorsementsTable is Concordat's own. It has the rows of IdentityEndorsementTable
	// between the first and the newest, by the seqno that wrote them.
	EarlierEndorsementsTable = internal + "concordat.earlier_endorsements"
	// SnapshotRequestTable is Concordat's own. Its row is a request for a snapshot.
	SnapshotRequestTable = internal + "snapshot_request"
	// ChunkRequestTable is Concordat's own. It has the time of the last request to end a ledger
	// chunk.
	ChunkRequestTable = internal + "concordat.chunk_request"
	// ShareCommitmentsTable is Concordat's own. Members check verifiable shares against it.
	ShareCommitmentsTable = internal + "concordat.share_commitments"
	// SecretOutdatedTable is Concordat's own. Its row means that somebody who can open the current
	// ledger secret has lost the right to it, and that no other table shows it.
	SecretOutdatedTable = internal + "concordat.secret_outdated"
	// ReplacementTable is Concordat's own. Its row is the newest use of the rule in
	// NodesReplacement.
	ReplacementTable = internal + "concordat.replacement"
	// RenewalTable is Concordat's own. Its row is the newest use of the rule in CertificateRenewal.
	RenewalTable = internal + "concordat.renewal"
	// MemberRootsTable is Concordat's own. It has the newest root that each member recorded by the
	// rule in RootRecording.
	MemberRootsTable = internal + "concordat.member_roots"
	// SeatingTable is Concordat's own. Its row says which seats the service began with, and who
	// took them before it opened.
	SeatingTable = internal + "concordat.seating"
	// FoundingAttemptTable is Concordat's own. Its row counts the services that the founder's node
	// began before this one, and that ended unopened. Without any there is no row.
	FoundingAttemptTable = internal + "concordat.founding_attempt"
	// ApprovalsTable is Concordat's own. It has the signed approvals of a recovery, by member.
	ApprovalsTable = internal + "concordat.recovery_approvals"
	// AuthorityTable is Concordat's own. Its row has the certificates of the certificate authority.
	AuthorityTable = internal + "concordat.certificate_authority"
	// ScriptInputsTable is Concordat's own. An entry writes its row if the scripts of its request
	// read the clock or random numbers, or if a ballot was aborted.
	ScriptInputsTable = internal + "concordat.script_inputs"
	// LostTreeTable is Concordat's own. It has the tree over all entries that were lost when the
	// service was recovered from a snapshot alone, in the form of TreeTable. The ledger begins
	// after it.
	LostTreeTable              = internal + "concordat.lost_tree"
	AllowedToJoin              = "AllowedToJoin"
	VirtualMeasurement         = "Insecure hard-coded virtual measurement v1"
	RecoveryTypeShares         = "RECOVERY_SHARES"
	RecoveryTypeLocalUnsealing = "LOCAL_UNSEALING"
)

// Tables that only CCF writes. A service that moved here keeps their rows, and reads none.
const (
	// SigningIdentitiesTable has the service's signing keys, by type. A recovery empties it.
	SigningIdentitiesTable  = "public:ccf.gov.service.signing_identities"
	sealedRecoveryKeysTable = "public:ccf.gov.nodes.sealed_recovery_keys"
	sealedSharesTable       = internal + "sealed_shares"
	snapshotCreateTable     = internal + "snapshot_create"
	snapshotStatusTable     = internal + "snapshot_status"
)

// OnlyInCCF reports whether a table is one of those.
func OnlyInCCF(name string) bool {
	switch name {
	case SigningIdentitiesTable, sealedRecoveryKeysTable, sealedSharesTable, snapshotCreateTable,
		snapshotStatusTable:
		return true
	}
	return false
}

// Z8 is the key of single-value tables and the value of set members.
var Z8 = []byte(ledger.SingleKey)
