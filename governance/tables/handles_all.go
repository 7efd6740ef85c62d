package tables

import "concordat/ledger/base/jsondoc"

// Handles of the governance tables.
var (
	Members        = Rows[MemberInfo]{MembersInfo}
	MemberCerts    = Bytes{MembersCerts}
	MemberKeys     = Bytes{MembersEncryption}
	MemberAcks     = Rows[MemberAck]{MembersAcks}
	Users          = Rows[UserInfo]{UsersInfo}
	UserCerts      = Bytes{UsersCerts}
	Nodes          = Rows[NodeInfo]{NodesInfo}
	EndorsedCerts  = Bytes{NodesEndorsedCerts}
	CodeIDs        = Rows[string]{NodesCodeIDs}
	VirtualMeasure = Rows[string]{NodesVirtualMeasurements}
	VirtualHosts   = Bytes{NodesVirtualHostData}
	SNPMeasure     = Rows[string]{NodesSNPMeasurements}
	SNPHosts       = Rows[string]{NodesSNPHostData}
	SNPUVM         = Rows[map[string]UVMFeed]{NodesSNPUVM}
	SNPTCB         = Rows[TCBVersion]{NodesSNPTCB}
	IntelTCB       = Rows[AcceptedTCB]{NodesIntelTCB}
	ReplacingNodes = Cell[ReplacementRule]{NodesReplacement}
	RenewingCerts  = Cell[RenewalRule]{CertificateRenewal}
	Models         = Rows[Model]{ModelsTable}
	RecordingRoots = Cell[RecordingRule]{RootRecording}
	VacantSeats    = Rows[VacantSeat]{VacantSeatsTable}

	ApprovingRecoveries = Cell[ApprovalRule]{RecoveryApproval}
	RequestedAuthority  = Cell[AuthorityRequest]{AuthorityRequestTable}

	ConstitutionText = Cell[string]{Constitution}
	Service          = Cell[ServiceInfo]{ServiceInfoTable}
	Config           = Cell[ServiceConfig]{ServiceConfigTable}
	PreviousIdentity = Cell[string]{PreviousServiceIdentityTable}

	Proposals       = Bytes{ProposalsTable}
	ProposalsInfo   = Rows[ProposalInfo]{ProposalsInfoTable}
	CoseHistory     = Rows[[]byte]{CoseHistoryTable}
	RecentProposals = Rows[string]{RecentProposalsTable}

	Modules       = Bytes{ModulesTable}
	Endpoints     = Rows[jsondoc.Opaque]{EndpointsTable}
	CACertBundles = Rows[string]{CACertBundlesTable}
	JWTIssuers    = Rows[JWTIssuer]{JWTIssuersTable}
	JWTKeys       = Rows[[]JWTKey]{JWTKeysTable}
)

// Handles of the internal tables.
var (
	Signatures       = Cell[Signature]{SignaturesTable}
	Evidence         = Cell[SnapshotEvidence]{SnapshotEvidenceTable}
	SnapshotRequest  = Cell[bool]{SnapshotRequestTable}
	ChunkRequest     = Cell[int64]{ChunkRequestTable} // seconds since the epoch
	Shares           = Cell[RecoveryShares]{RecoverySharesTable}
	Historical       = Cell[HistoricalSecret]{HistoricalSecretTable}
	EncryptedSecrets = Cell[map[string][]NodeSecret]{EncryptedSecretsTable}
	SubmittedShares  = Rows[[]byte]{SubmittedSharesTable}
	PreviousRoot     = Cell[string]{PreviousRootTable}
	ShareCommitments = Cell[[]byte]{ShareCommitmentsTable}
	SecretOutdated   = Cell[bool]{SecretOutdatedTable}
	Replaced         = Cell[Replacement]{ReplacementTable}
	Renewed          = Cell[Renewal]{RenewalTable}
	MemberRoots      = Rows[MemberRoot]{MemberRootsTable}
	Seating          = Cell[SeatingRecord]{SeatingTable}
	FoundingAttempt  = Cell[uint64]{FoundingAttemptTable}
	Approvals        = Rows[[]byte]{ApprovalsTable} // COSE_Sign1 over a witness.Approval
	Authority        = Cell[AuthorityCerts]{AuthorityTable}
	Inputs           = Cell[map[string]ScriptInputs]{ScriptInputsTable}
	Endorsement      = Cell[IdentityEndorsement]{IdentityEndorsementTable}
	LastRecoveryType = Cell[string]{LastRecoveryTypeTable}

	EarlierEndorsements = Rows[IdentityEndorsement]{EarlierEndorsementsTable}
)

// JWTIssuer has the members of a row of JWTIssuersTable that the service reads. The row also keeps
// everything else in the proposal.
type JWTIssuer struct {
	AutoRefresh      bool   `json:"auto_refresh,omitempty"`
	CACertBundleName string `json:"ca_cert_bundle_name,omitempty"`
}

// JWTKey is one entry of a row of JWTKeysTable. PublicKey is an SPKI.
type JWTKey struct {
	Constraint string `json:"constraint,omitempty"`
	Issuer     string `json:"issuer"`
	PublicKey  []byte `json:"public_key"`
}
