package tables

import "concordat/ledger/base/jsondoc"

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
	// Check decodes a row and encodes it again as native code would. Nil for tables of raw bytes.
	Check func(row []byte) ([]byte, error)
	// read reads a row as the service does when it needs it, see Read.
	read func(row []byte) error
}

// readBy returns t with another read function, for rows that hold more than the service reads, or
// that are not JSON.
func (t Table) readBy(f func(row []byte) error) Table {
	t.read = f
	return t
}

// All has every framework table, governance first. It tells a reader of a ledger the type of each
// row.
var All = []Table{
	cellOf[string](Constitution, Script),
	cellOf[ServiceInfo](ServiceInfoTable, Script),
	cellOf[ServiceConfig](ServiceConfigTable, Script),
	cellOf[string](PreviousServiceIdentityTable, Native),
	raw(MembersCerts).readBy(asCertificate), raw(MembersEncryption),
	rowsOf[MemberInfo](MembersInfo, Script),
	rowsOf[MemberAck](MembersAcks, Script),
	raw(UsersCerts),
	rowsOf[UserInfo](UsersInfo, Script),
	rowsOf[NodeInfo](NodesInfo, Script),
	raw(NodesEndorsedCerts).readBy(asCertificate),
	rowsOf[string](NodesCodeIDs, Script),
	rowsOf[string](NodesVirtualMeasurements, Script),
	raw(NodesVirtualHostData),
	rowsOf[string](NodesSNPMeasurements, Script),
	rowsOf[string](NodesSNPHostData, Script),
	rowsOf[map[string]UVMFeed](NodesSNPUVM, Script),
	rowsOf[TCBVersion](NodesSNPTCB, Script),
	rowsOf[AcceptedTCB](NodesIntelTCB, Script),
	cellOf[ReplacementRule](NodesReplacement, Script),
	cellOf[RenewalRule](CertificateRenewal, Script),
	rowsOf[Model](ModelsTable, Script),
	cellOf[RecordingRule](RootRecording, Script),
	raw(ProposalsTable),
	rowsOf[ProposalInfo](ProposalsInfoTable, Script),
	rowsOf[[]byte](CoseHistoryTable, Native),
	rowsOf[string](RecentProposalsTable, Native),
	rowsOf[jsondoc.Opaque](HistoryTable, Native),
	raw(ModulesTable), raw(ModulesBytecode), rawCell(ModulesEngine),
	cellOf[bool](InterpreterFlush, Script),
	cellOf[jsondoc.Opaque](JSRuntimeOptions, Script).readBy(asRuntimeOptions),
	rowsOf[jsondoc.Opaque](EndpointsTable, Script),
	rowsOf[string](CACertBundlesTable, Script),
	rowsOf[jsondoc.Opaque](JWTIssuersTable, Script).readBy(as[JWTIssuer]),
	rowsOf[[]JWTKey](JWTKeysTable, Native),
	rowsOf[jsondoc.Opaque](JWTKeysCerts, Native),
	raw(JWTKeysLegacy), raw(JWTKeysLegacyPlural), raw(JWTKeyIssuerLegacy),

	cellOf[Signature](SignaturesTable, Native),
	cellOf[[]byte](CoseSignaturesTable, Native),
	rawCell(TreeTable),
	cellOf[RecoveryShares](RecoverySharesTable, Native),
	cellOf[HistoricalSecret](HistoricalSecretTable, Native),
	cellOf[map[string][]NodeSecret](EncryptedSecretsTable, Native),
	rowsOf[[]byte](SubmittedSharesTable, Native),
	cellOf[SnapshotEvidence](SnapshotEvidenceTable, Native),
	cellOf[bool](SnapshotRequestTable, Native),
	cellOf[int64](ChunkRequestTable, Native),
	cellOf[string](PreviousRootTable, Native),
	cellOf[IdentityEndorsement](IdentityEndorsementTable, Native),
	cellOf[string](LastRecoveryTypeTable, Native),
	cellOf[[]byte](ShareCommitmentsTable, Native),
	cellOf[bool](SecretOutdatedTable, Native),
	cellOf[Replacement](ReplacementTable, Native),
	cellOf[Renewal](RenewalTable, Native),
	rowsOf[MemberRoot](MemberRootsTable, Native),
	cellOf[map[string]ScriptInputs](ScriptInputsTable, Native),
	rawCell(LostTreeTable),
	raw(legacyInternalValues),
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

func raw(name string) Table { return Table{Name: name, Writer: Script} }

func rawCell(name string) Table { return Table{Name: name, Single: true, Writer: Script} }

func rowsOf[V any](name string, w Writer) Table {
	return Table{Name: name, Writer: w, Check: check[V], read: as[V]}
}

func cellOf[V any](name string, w Writer) Table {
	return Table{Name: name, Single: true, Writer: w, Check: check[V], read: as[V]}
}

func check[V any](row []byte) ([]byte, error) {
	var v V
	if err := jsondoc.Unmarshal(row, &v); err != nil {
		return nil, err
	}
	return jsondoc.Marshal(v)
}
