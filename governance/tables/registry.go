package tables

import (
	"concordat/governance/organisation"
	"concordat/ledger/base/jsondoc"
)

// Writer tells who may have written a row last, which decides the form of its JSON.
type Writer uint8

// Native rows have sorted keys. Rows of a script keep its order.
const (
	Native Writer = iota
	Script        // written by the constitution, or by either
)

// Table describes one framework table.
type Table struct {
	Name   string
	Single bool // one row, under Z8
	Writer Writer
	// Reencode decodes a row and encodes it again as native code would. Nil for tables of raw
	// bytes.
	Reencode func(row []byte) ([]byte, error)
	// validate reads a row as the service does when it needs it, see ValidateRow.
	validate func(row []byte) error
}

// withValidator returns t with another validate function, for rows that hold more than the service
// reads, or that are not JSON.
func (t Table) withValidator(f func(row []byte) error) Table {
	t.validate = f
	return t
}

// All has every framework table, governance first. It tells a reader of a ledger the type of each
// row.
var All = []Table{
	jsonCell[string](Constitution, Script),
	jsonCell[ServiceInfo](ServiceInfoTable, Script),
	jsonCell[ServiceConfig](ServiceConfigTable, Script),
	jsonCell[string](PreviousServiceIdentityTable, Native),
	rawTable(MembersCerts).withValidator(decodeCertificate), rawTable(MembersEncryption),
	jsonTable[MemberInfo](MembersInfo, Script),
	jsonTable[MemberAck](MembersAcks, Script),
	rawTable(UsersCerts), rawTable(UsersAccounts), rawTable(UsersCurrent),
	jsonTable[UserInfo](UsersInfo, Script),
	jsonTable[UserOverlap](UsersOverlaps, Script),
	jsonTable[string](OrgAuthoritiesTable, Script),
	jsonTable[NodeInfo](NodesInfo, Script),
	rawTable(NodesEndorsedCerts).withValidator(decodeCertificate),
	jsonTable[string](NodesCodeIDs, Script),
	jsonTable[string](NodesVirtualMeasurements, Script),
	rawTable(NodesVirtualHostData),
	jsonTable[string](NodesSNPMeasurements, Script),
	jsonTable[string](NodesSNPHostData, Script),
	jsonTable[map[string]UVMFeed](NodesSNPUVM, Script),
	jsonTable[TCBVersion](NodesSNPTCB, Script),
	jsonTable[AcceptedTCB](NodesIntelTCB, Script),
	jsonCell[ReplacementRule](NodesReplacement, Script),
	jsonCell[CodeUpgrade](CodeUpgradeTable, Script),
	jsonCell[RenewalRule](CertificateRenewal, Script),
	jsonTable[Move](MovesTable, Script),
	jsonTable[Model](ModelsTable, Script),
	jsonTable[Disclosure](DisclosuresTable, Script).withValidator(validateDisclosure),
	jsonCell[RecordingRule](RootRecording, Script),
	jsonCell[BuiltinApp](BuiltinAppTable, Script),
	jsonCell[ApprovalRule](RecoveryApproval, Script),
	jsonCell[FollowerKeyRule](FollowerKeyRuleTable, Script),
	jsonCell[ClosedServiceRule](ClosedServiceTable, Script),
	jsonCell[PostQuantumRule](PostQuantumTable, Script),
	jsonTable[Reader](ReadersTable, Script),
	jsonTable[VacantSeat](VacantSeatsTable, Script),
	rawTable(ReservedSeatsTable),
	jsonTable[organisation.Former](FormerMembersTable, Script),
	jsonCell[uint64](ThresholdBehindTable, Script),
	jsonCell[AuthorityRequest](AuthorityRequestTable, Script),
	jsonCell[OverlapRequest](AuthorityOverlapTable, Script),
	rawTable(ProposalsTable),
	jsonTable[ProposalInfo](ProposalsInfoTable, Script),
	jsonTable[[]byte](CoseHistoryTable, Native),
	jsonTable[string](RecentProposalsTable, Native),
	jsonTable[jsondoc.Opaque](HistoryTable, Native),
	rawTable(ModulesTable), rawTable(ModulesBytecode), rawCell(ModulesEngine),
	jsonCell[bool](InterpreterFlush, Script),
	jsonCell[jsondoc.Opaque](JSRuntimeOptions, Script).withValidator(decodeRuntimeOptions),
	jsonTable[jsondoc.Opaque](EndpointsTable, Script),
	jsonTable[string](CACertBundlesTable, Script),
	jsonTable[jsondoc.Opaque](JWTIssuersTable, Script).withValidator(decodeAs[JWTIssuer]),
	jsonTable[[]JWTKey](JWTKeysTable, Native),
	jsonTable[jsondoc.Opaque](JWTKeysCerts, Native),
	rawTable(JWTKeysLegacy), rawTable(JWTKeysLegacyPlural), rawTable(JWTKeyIssuerLegacy),

	jsonCell[Signature](SignaturesTable, Native),
	jsonCell[[]byte](CoseSignaturesTable, Native),
	rawCell(TreeTable),
	jsonCell[RecoveryShares](RecoverySharesTable, Native),
	jsonCell[HistoricalSecret](HistoricalSecretTable, Native),
	jsonCell[map[string][]NodeSecret](EncryptedSecretsTable, Native),
	jsonTable[[]byte](SubmittedSharesTable, Native),
	jsonCell[SnapshotEvidence](SnapshotEvidenceTable, Native),
	jsonCell[bool](SnapshotRequestTable, Native),
	jsonCell[int64](ChunkRequestTable, Native),
	jsonCell[string](PreviousRootTable, Native),
	jsonCell[IdentityEndorsement](IdentityEndorsementTable, Native),
	jsonTable[IdentityEndorsement](EarlierEndorsementsTable, Native),
	jsonCell[string](LastRecoveryTypeTable, Native),
	jsonCell[[]byte](ShareCommitmentsTable, Native),
	jsonCell[bool](SecretOutdatedTable, Native),
	jsonCell[Replacement](ReplacementTable, Native),
	jsonCell[Renewal](RenewalTable, Native),
	jsonTable[MemberRoot](MemberRootsTable, Native),
	jsonCell[map[string]ScriptInputs](ScriptInputsTable, Native),
	jsonCell[SeatingRecord](SeatingTable, Native),
	jsonCell[uint64](FoundingAttemptTable, Native),
	jsonTable[[]byte](ApprovalsTable, Native),
	jsonTable[FollowerKey](FollowerKeysTable, Native),
	jsonTable[DisclosureRead](DisclosureReadsTable, Native),
	jsonTable[Revocation](RevocationsTable, Native), rawTable(RevokedCertsTable),
	jsonTable[Revocation](ListUpdatesTable, Native), rawTable(HeldCertsTable),
	jsonTable[LatestLists](LatestListsTable, Native), rawTable(OrgNamingTable),
	jsonCell[AuthorityCerts](AuthorityTable, Native),
	jsonCell[UpgradeTrial](UpgradeTrialTable, Native),
	rawCell(LostTreeTable),
	jsonCell[string](EndorsedOpeningTable, Native),
	rawTable(legacyInternalValues),
}

// Find returns the description of a framework table.
func Find(name string) (Table, bool) {
	for _, t := range All {
		if t.Name == name {
			return t, true
		}
	}
	return Table{}, false
}

func rawTable(name string) Table { return Table{Name: name, Writer: Script} }

func rawCell(name string) Table { return Table{Name: name, Single: true, Writer: Script} }

func jsonTable[V any](name string, w Writer) Table {
	return Table{Name: name, Writer: w, Reencode: reencodeRow[V], validate: decodeAs[V]}
}

func jsonCell[V any](name string, w Writer) Table {
	return Table{
		Name: name, Single: true, Writer: w, Reencode: reencodeRow[V], validate: decodeAs[V],
	}
}

func reencodeRow[V any](row []byte) ([]byte, error) {
	var v V
	if err := jsondoc.Unmarshal(row, &v); err != nil {
		return nil, err
	}
	return jsondoc.Marshal(v)
}
