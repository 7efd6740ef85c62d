package gov

import (
	"net/http"
	"sort"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
	"concordat/node/serve/http/frontend"
)

func getConstitution(c *frontend.Context) error {
	text, ok, err := tables.ConstitutionText.Get(c.Tx())
	if err != nil {
		return err
	}
	if !ok {
		return notFound("Constitution not found")
	}
	return c.Raw(http.StatusOK, typeJS, []byte(text))
}

type configView struct {
	NodeDays    uint64 `json:"maximumNodeCertificateValidityDays"`
	ServiceDays uint64 `json:"maximumServiceCertificateValidityDays"`
	Window      uint64 `json:"recentCoseProposalsWindowSize"`
	Threshold   uint64 `json:"recoveryThreshold"`
}

type infoView struct {
	Certificate   string               `json:"certificate"`
	Configuration *configView          `json:"configuration,omitempty"`
	Creation      string               `json:"creationTransactionId,omitempty"`
	PostQuantum   ledger.Seqno         `json:"postQuantumFrom,omitempty"` // Concordat's own
	Previous      string               `json:"previousServiceCreationTransactionId,omitempty"`
	RecoveryCount uint64               `json:"recoveryCount"`
	ServiceData   any                  `json:"serviceData"`
	Status        tables.ServiceStatus `json:"status"`
}

func getServiceInfo(c *frontend.Context) error {
	service, ok, err := tables.Service.Get(c.Tx())
	if err != nil {
		return err
	}
	if !ok {
		return notFound("Service info not available")
	}
	out := infoView{
		Certificate: service.Cert, Creation: service.CurrentServiceCreateTxID,
		ServiceData: orNull(service.ServiceData), Status: service.Status,
		PostQuantum: governance.PostQuantumFrom(c.Tx()),
	}
	if service.RecoveryCount != nil {
		out.RecoveryCount = *service.RecoveryCount
	}
	if p := service.PreviousServiceIdentityVersion; p != nil {
		out.Previous = ledger.TxID{View: viewAt(c.Ledger().ViewHistory(), *p), Seqno: *p}.String()
	}
	// a row that cannot be read counts as absent
	if config, ok, err := tables.Config.Get(c.Tx()); ok && err == nil {
		out.Configuration = &configView{
			config.NodeValidityDays(), config.ServiceValidityDays(), config.Window(),
			config.RecoveryThreshold,
		}
	}
	return respondJSON(c, out)
}

// viewAt returns the view of a seqno, given the first seqno of each view.
func viewAt(history []ledger.Seqno, seqno ledger.Seqno) ledger.View {
	after := sort.Search(len(history), func(i int) bool { return history[i] > seqno })
	return ledger.View(after)
}

type memberView struct {
	Certificate   string              `json:"certificate,omitempty"`
	MemberData    any                 `json:"memberData"`
	MemberID      string              `json:"memberId"`
	EncryptionKey string              `json:"publicEncryptionKey,omitempty"`
	RecoveryRole  tables.RecoveryRole `json:"recoveryRole"`
	Status        tables.MemberStatus `json:"status"`
}

func viewMember(tx *kv.Tx, id string, info tables.MemberInfo) memberView {
	cert, _ := tables.MemberCerts.PEM(tx, id)
	key, hasKey := tables.MemberKeys.PEM(tx, id)
	return memberView{
		cert, orNull(info.MemberData), id, key, info.EffectiveRole(hasKey), info.Status,
	}
}

func getMember(c *frontend.Context) error {
	id, err := memberParam(c)
	if err != nil {
		return err
	}
	info, ok, err := tables.Members.Get(c.Tx(), id)
	if err != nil {
		return err
	}
	if !ok {
		return notFound("Member m[%s] does not exist.", id)
	}
	return respondJSON(c, viewMember(c.Tx(), id, info))
}

// userView shows the whole row of the user's data, as CCF does.
type userView struct {
	Account     string `json:"account,omitempty"` // beyond CCF: only if it is not the id
	Certificate string `json:"certificate"`
	// Former is beyond CCF. It stays after its deadline, until the present certificate is used.
	Former   *formerCertView `json:"formerCertificate,omitempty"`
	UserData any             `json:"userData"`
	UserID   string          `json:"userId"`
}

// formerCertView is the certificate that lasts beside a user's present one.
type formerCertView struct {
	ID    string `json:"id"`
	Until string `json:"until"`
}

func viewUser(tx *kv.Tx, id string) (userView, error) {
	cert, _ := tables.UserCerts.PEM(tx, id)
	account := tables.AccountOf(tx, id)
	var former *formerCertView
	if row, ok, _ := tables.UserOverlaps.Get(tx, account); ok && row.Successor == id {
		former = &formerCertView{row.ID, row.Until.String()} // a bad row admits nobody
	}
	if account == id {
		account = ""
	}
	row, ok := tables.Bytes{Name: tables.UsersInfo}.Get(tx, id)
	if !ok {
		return userView{account, cert, former, nil, id}, nil
	}
	_, err := jsondoc.Parse(row)
	return userView{account, cert, former, jsondoc.Opaque(row), id}, err
}

func getUser(c *frontend.Context) error {
	id, err := idParam(c, "userId", "user")
	if err != nil {
		return err
	}
	if !tables.UserCerts.Has(c.Tx(), id) {
		return notFound("User u[%s] does not exist.", id)
	}
	user, err := viewUser(c.Tx(), id)
	if err != nil {
		return err
	}
	return respondJSON(c, user)
}

type transactionView struct {
	Status        string `json:"status"`
	TransactionID string `json:"transactionId"`
}

func getTransaction(c *frontend.Context) error {
	text := c.Param("transactionId")
	id, err := ledger.ParseTxID(text)
	if err != nil {
		return frontend.Errorf(http.StatusBadRequest, frontend.CodeInvalidQueryParameterValue,
			"The value '%s' passed as parameter 'transactionId' could not be converted to a valid Transaction ID.", text)
	}
	return respondJSON(c, transactionView{c.Ledger().TxStatus(id), id.String()})
}

func getCommit(c *frontend.Context) error {
	id := c.Ledger().Committed()
	return respondJSON(c, transactionView{c.Ledger().TxStatus(id), id.String()})
}
