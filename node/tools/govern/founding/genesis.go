// genesis.go compares the first entry of a ledger with a charter.

package founding

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
)

// ErrMismatch means that a service is not the one that the invitation describes.
var ErrMismatch = errors.New("the service is not the one of the invitation")

func mismatch(format string, args ...any) error {
	return fmt.Errorf("%w: %s. Tell the other members", ErrMismatch, fmt.Sprintf(format, args...))
}

// rawRows returns the rows that an entry writes to a table.
func rawRows(ws ledger.WriteSet, table string) map[string][]byte {
	rows := map[string][]byte{}
	m, _ := ws.Map(table)
	for _, w := range m.Writes {
		rows[string(w.Key)] = w.Value
	}
	return rows
}

func decodeRows[V any](ws ledger.WriteSet, table string) (map[string]V, error) {
	rows := map[string]V{}
	for key, value := range rawRows(ws, table) {
		var row V
		if err := jsondoc.Unmarshal(value, &row); err != nil {
			return nil, mismatch("a row of %s cannot be read: %v", table, err)
		}
		rows[key] = row
	}
	return rows, nil
}

// decodeCell returns the zero value if the entry does not write the row.
func decodeCell[V any](ws ledger.WriteSet, cell tables.Cell[V]) (V, error) {
	rows, err := decodeRows[V](ws, cell.Name)
	return rows[ledger.SingleKey], err
}

// curveOf returns the curve of a service's certificate, as a charter names it.
func curveOf(certPEM string) string {
	if cert, err := keys.ParseCertPEM([]byte(certPEM)); err == nil {
		if key, ok := cert.PublicKey.(*ecdsa.PublicKey); ok && key.Curve == elliptic.P256() {
			return CurveP256
		}
	}
	return ""
}

// checkGenesis checks all that the founder's configuration decides about members and nodes.
func (c *Charter) checkGenesis(ws ledger.WriteSet) error {
	for _, check := range []func(ledger.WriteSet) error{
		c.checkMembers, c.checkGovernance, c.checkListedCode, c.checkMinimums, c.checkSeats,
	} {
		if err := check(ws); err != nil {
			return err
		}
	}
	return nil
}

func (c *Charter) checkMembers(ws ledger.WriteSet) error {
	infos, err := decodeRows[tables.MemberInfo](ws, tables.Members.Name)
	if err != nil {
		return err
	}
	certs, recoveryKeys := rawRows(ws, tables.MemberCerts.Name), rawRows(ws, tables.MemberKeys.Name)
	if n := len(c.Cards); len(infos) != n || len(certs) != n {
		return mismatch("it has %s, not %d",
			escape.Plural(max(len(infos), len(certs)), "member", "members"), n)
	}
	for _, card := range c.Cards {
		id := card.MemberID()
		info, ok := infos[id]
		var data map[string]string
		switch {
		case !ok || string(certs[id]) != card.MemberCert:
			return mismatch("%s is no member of it", card.Name)
		case string(recoveryKeys[id]) != card.RecoveryKey:
			return mismatch("it has another recovery key for %s", card.Name)
		case info.EffectiveRole(true) != tables.Participant:
			return mismatch("it gives %s the recovery role %.20q", card.Name, info.RecoveryRole)
		case json.Unmarshal(info.MemberData, &data) != nil || !card.hasMemberData(data):
			return mismatch("it has other member data for %s", card.Name)
		}
	}
	return nil
}

// memberData returns the record of the organisation.
func (id Identity) memberData() map[string]string {
	return map[string]string{
		organisation.NameField: id.Name, organisation.OperatorField: id.operatorID(),
		organisation.OperatorCertField: id.OperatorCert,
	}
}

// hasMemberData also accepts the name alone, which founders of earlier releases wrote.
func (id Identity) hasMemberData(data map[string]string) bool {
	return maps.Equal(data, id.memberData()) ||
		maps.Equal(data, map[string]string{organisation.NameField: id.Name})
}

func (c *Charter) checkGovernance(ws ledger.WriteSet) error {
	text, errText := decodeCell(ws, tables.ConstitutionText)
	config, errConfig := decodeCell(ws, tables.Config)
	if err := errors.Join(errText, errConfig); err != nil {
		return err
	}
	var usual tables.ServiceConfig
	_, hasRule := ws.Single(tables.PostQuantumTable)
	switch {
	case c.IsPostQuantum() && !hasRule:
		return mismatch("it lacks the rule set_post_quantum, although all recovery keys are hybrid")
	case DigestOf(text) != c.Constitution:
		return mismatch("it has another constitution, with the SHA-256 %s", DigestOf(text))
	case config.RecoveryThreshold != uint64(c.Threshold):
		return mismatch("its threshold is %d, not %d", config.RecoveryThreshold, c.Threshold)
	case config.NodeValidityDays() != usual.NodeValidityDays() ||
		config.ServiceValidityDays() != usual.ServiceValidityDays() ||
		config.Window() != usual.Window():
		return mismatch("it has other limits for certificates or proposals")
	}
	return nil
}

func (c *Charter) checkListedCode(ws ledger.WriteSet) error {
	for table, allowed := range c.Code.listable() {
		for key := range rawRows(ws, table) {
			if !slices.Contains(allowed, key) {
				return mismatch("it lists other code, %.130q in %s", key, table)
			}
		}
	}
	return nil
}

// checkSeats demands one seat for each operator. The founder's node has taken its own.
func (c *Charter) checkSeats(ws ledger.WriteSet) error {
	seating, errSeating := decodeCell(ws, tables.Seating)
	vacant, errVacant := decodeRows[tables.VacantSeat](ws, tables.VacantSeats.Name)
	if err := errors.Join(errSeating, errVacant); err != nil {
		return err
	}
	operators := []string{c.founder().operatorID()}
	for _, seat := range vacant {
		operators = append(operators, seat.Operator)
	}
	slices.Sort(operators)
	if seating.Seats != uint64(len(c.Cards)) ||
		!slices.Equal(operators, slices.Sorted(slices.Values(c.operatorIDs()))) {
		return mismatch("its seats are not one for each member's operator")
	}
	return nil
}
