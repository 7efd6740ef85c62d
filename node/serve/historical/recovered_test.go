package historical_test

import (
	"bytes"
	"crypto/elliptic"
	"encoding/hex"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
	"concordat/node/serve/historical"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// facts about a recorded service come from tools other than this package.
type facts struct {
	Verified struct {
		Private map[string]json.RawMessage `json:"private_values"`
		Secrets map[ledger.Seqno]string
	}
}

// facts returns those of a recorded service. For the ledgers of CCF's tests they are secrets alone.
func (s *recoveredLedger) facts() (f facts) {
	s.Helper()
	if b, err := os.ReadFile(filepath.Join(s.dir, "facts.json")); err == nil {
		fixture.Decode(s, b, &f)
		return f
	}
	var v struct {
		Ledgers map[string]struct {
			Secrets map[ledger.Seqno]string `json:"ledger_secrets"`
		}
	}
	fixture.Decode(s, fixture.Read(s, "ccf-ledgers", "vectors.json"), &v)
	f.Verified.Secrets = v.Ledgers[filepath.Base(s.dir)].Secrets
	return f
}

// privateWrites returns a transaction's writes to private tables, in the shape of the facts.
func privateWrites(t testing.TB, ws ledger.WriteSet) any {
	maps := []any{}
	for _, m := range ws {
		if strings.HasPrefix(m.Name, "public:") || strings.HasPrefix(m.Name, "ccf.") {
			continue
		}
		writes, removes := []any{}, []any{}
		for _, w := range m.Writes {
			writes = append(writes, []any{string(w.Key), string(w.Value)})
		}
		for _, k := range m.Removes {
			removes = append(removes, string(k))
		}
		maps = append(maps, []any{m.Name, writes, removes})
	}
	return decodeJSON(t, fixture.Encode(t, maps))
}

func decodeJSON(t testing.TB, b []byte) (v any) {
	t.Helper()
	fixture.Decode(t, b, &v)
	return v
}

// TestEverythingWrittenBeforeARecoveryIsRead: a service that has only its own ledger secret reads
// every entry of every recorded ledger. They have all entry types, recoveries, rekeys and gaps
// between views.
func TestEverythingWrittenBeforeARecoveryIsRead(t *testing.T) {
	values := 0
	forEachRecovered(t, func(s *recoveredLedger) {
		c, f := s.cache(), s.facts()
		for at := ledger.Seqno(1); at <= s.recorded; at++ {
			tx := s.fetch(c, at)
			want, ok := f.Verified.Private[tx.ID.String()]
			if !ok {
				want = json.RawMessage("[]")
			} else {
				values++
			}
			if f.Verified.Private != nil && !reflect.DeepEqual(privateWrites(s, tx.Writes),
				decodeJSON(s, want)) {
				s.Errorf("%s wrote %v, want %s", name(tx), privateWrites(s, tx.Writes), want)
			}
		}
		found := map[ledger.Seqno]string{}
		for _, link := range s.chain.Links() {
			if link.Start <= s.recorded {
				found[link.Start] = hex.EncodeToString(link.Secret.Bytes())
			}
		}
		for start := range f.Verified.Secrets {
			// it began after the last signature, and a recovery drops those entries
			if start > s.recorded {
				delete(f.Verified.Secrets, start)
			}
		}
		if !reflect.DeepEqual(found, f.Verified.Secrets) {
			s.Errorf("ledger secrets from %v were found, want those from %v", found,
				f.Verified.Secrets)
		}
		// Read all in one go, like index and getStateRange. The chain has one secret again.
		s.chain = &secret.Chain{}
		fixture.Check(s, s.chain.Add(s.recorded+1, s.fresh, nil))
		reader := s.reader()
		for i, tx := range fixture.Must(reader.OpenRun(1, s.last().Seqno, 1<<30))(s) {
			if tx.ID != s.entries[i].ID() {
				s.Errorf("%s is in the place of %s", name(tx), s.entries[i].ID())
			}
		}
	})
	if values < 90 {
		t.Errorf("only %d transactions with private values were compared", values)
	}
}

// Each transaction of each recorded service has a JSON receipt that the present service's
// certificate alone proves. Signatures by keys on P-256 are the exception: their receipts do not
// show a root.
func TestReceiptsOfEarlierServicesVerify(t *testing.T) {
	forEachRecovered(t, func(s *recoveredLedger) {
		c, endorsed, known := s.cache(), map[string]bool{}, new(receipt.Memory)
		for at := ledger.Seqno(1); at <= s.last().Seqno; at++ {
			tx := s.fetch(c, at)
			r := fixture.Must(tx.Receipt())(s)
			v, err := receipt.Verify(r.Marshal(), s.cert, receipt.Options{Memory: known})
			cert := pki.Parse(s, r.Cert)
			key := fixture.Must(keys.CertKey(cert))(s)
			if tx.IsSig && key.Curve == elliptic.P256() {
				if !errors.Is(err, receipt.ErrInvalid) {
					s.Errorf("%s: %v, but any connection of that node would do as well",
						name(tx), err)
				}
				continue
			}
			fixture.Check(s, err, name(tx))
			if !tx.IsSig && v.TxID != tx.ID {
				s.Errorf("the receipt of %s is about %s", name(tx), v.TxID)
			}
			if want := at <= s.recorded; len(r.Endorsements) == 1 != want ||
				len(r.Endorsements) > 1 {
				s.Fatalf("the receipt of %s has %d service endorsements", name(tx),
					len(r.Endorsements))
			}
			for _, pem := range r.Endorsements {
				endorsed[pem] = true
				cert := pki.Parse(s, pem)
				if cert.Issuer.String() != s.service.Cert.Subject.String() ||
					!cert.NotAfter.Equal(s.service.Cert.NotAfter) {
					s.Errorf("%s is endorsed by %s until %s", cert.Subject,
						cert.Issuer, cert.NotAfter)
				}
			}
		}
		fixture.Equal(s, len(endorsed), len(s.servicesBefore()),
			"services with a certificate")
	})
}

// servicesBefore returns the keys of the recorded services.
func (s *recoveredLedger) servicesBefore() map[string]bool {
	all := map[string]bool{}
	for _, e := range s.entries[:s.recorded] {
		var info struct{ Cert string }
		if b, ok := e.Public.Writes.Single("public:ccf.gov.service.info"); ok {
			fixture.Decode(s, b, &info)
			all[keys.CertKeyID(pki.Parse(s, info.Cert))] = true
		}
	}
	return all
}

// TestEndorsementsLeadToEarlierServices: COSE receipts verify with the endorsements on the ledger,
// unless its first services wrote none.
func TestEndorsementsLeadToEarlierServices(t *testing.T) {
	proven, unendorsed := 0, map[string]int{}
	forEachRecovered(t, func(s *recoveredLedger) {
		c, known := s.cache(), new(receipt.Memory)
		for at := ledger.Seqno(1); at <= s.last().Seqno; at++ {
			tx := s.fetch(c, at)
			list, err := tx.Endorsements()
			if errors.Is(err, historical.ErrUnendorsed) {
				unendorsed[filepath.Base(s.dir)]++
				continue
			}
			fixture.Check(s, err, name(tx))
			if at > s.recorded && len(list) != 0 || at <= s.recorded && len(list) == 0 {
				s.Errorf("%s has %d endorsements", name(tx), len(list))
			}
			b, err := tx.COSEReceipt()
			if errors.Is(err, receipt.ErrNoCOSE) {
				continue
			}
			fixture.Check(s, err, name(tx))
			if _, err := receipt.Verify(b, s.cert,
				receipt.Options{Identities: list, TxID: tx.ID, Memory: known}); err != nil {
				s.Errorf("%s: %v", name(tx), err)
			}
			proven++
		}
	})
	if proven < 700 {
		t.Errorf("only %d COSE receipts verified", proven)
	}
	for service, count := range unendorsed {
		t.Logf("%s: nothing endorses the services behind %d entries", service, count)
	}
}

// TestRecordedReceiptsAreMadeAgain: JSON receipts equal those that CCF gave out, except for the
// certificates of the present service. The present service's own endorsement is followed by those
// that CCF served.
func TestRecordedReceiptsAreMadeAgain(t *testing.T) {
	count, chains := 0, 0
	forEachRecovered(t, func(s *recoveredLedger) {
		c := s.cache()
		for _, file := range fixture.Find(s, s.dir, "receipts", "*.*.json") {
			text := strings.TrimSuffix(filepath.Base(file), ".json")
			endorsements := strings.HasSuffix(text, ".endorsements")
			text = strings.TrimSuffix(text, ".endorsements")
			id, err := ledger.ParseTxID(text[strings.LastIndex(text, "_")+1:])
			if err != nil || strings.Contains(text, "js_historical") || id.Seqno > s.recorded ||
				s.entries[id.Seqno-1].View != id.View {
				continue
			}
			tx, b := s.fetch(c, id.Seqno), fixture.File(s, file)
			if endorsements {
				var answer struct{ Endorsements [][]byte }
				fixture.Decode(s, b, &answer)
				// CCF served them before this recovery, which adds one at the front.
				if list := fixture.Must(tx.Endorsements())(s); !reflect.DeepEqual(list[1:],
					answer.Endorsements) {
					s.Errorf("%s: %d endorsements, recorded are %d others", name(tx), len(list),
						len(answer.Endorsements))
				}
				chains++
				continue
			}
			r, recorded := fixture.Must(tx.Receipt())(s), fixture.Must(receipt.Parse(b))(s)
			r.Endorsements = recorded.Endorsements
			if !bytes.Equal(r.Marshal(), b) {
				s.Errorf("%s: %s, recorded is %s", name(tx), r.Marshal(), b)
			}
			count++
		}
	})
	if count < 30 || chains < 9 {
		t.Errorf("only %d receipts and %d chains compared", count, chains)
	}
}

// During a recovery a service proves no earlier transactions, and says why.
func TestBeforeTheOpening(t *testing.T) {
	s := loadRecorded(t, fixture.Dir(t, "ccf-services", "recover_twice_log"))
	info, created := s.recover()
	fixture.Check(t, s.chain.Add(created.Seqno, s.fresh, nil))
	c, ids := s.cache(), s.identities()
	fixture.Fails(t, fixture.Err(c.Fetch(t.Context(), 17)), historical.ErrNoSecret, "reading")
	old := s.entries[16].ID()
	if _, err := ids.Endorsements(old); !errors.Is(err, historical.ErrUnendorsed) ||
		!strings.Contains(err.Error(), "has not been opened yet") {
		t.Errorf("endorsements: %v", err)
	}
	if !ids.Recovering(old) || ids.Recovering(created) {
		t.Error("who is recovering?")
	}
	s.open(info, created)
	if ids.Recovering(old) {
		t.Error("still recovering")
	}
	if list, err := ids.Endorsements(old); err != nil || len(list) != 3 {
		t.Errorf("after the opening: %d endorsements, %v", len(list), err)
	}
	s.fetch(c, 17)
}

// Later receipts of the same services read only their own entries.
func TestIdentitiesAreFoundOnce(t *testing.T) {
	s := openRecovered(t, fixture.Dir(t, "ccf-services", "recover_twice_log"))
	c := s.cache()
	first := fixture.Must(s.fetch(c, 17).Receipt())(t)
	s.reads = nil
	tx := s.fetch(c, 18)
	again := fixture.Must(tx.Receipt())(t)
	fixture.DeepEqual(t, again.Endorsements, first.Endorsements,
		"another certificate for the same service")
	fixture.NoError(t, fixture.Err(tx.Endorsements()))
	// up to the signature transaction
	fixture.DeepEqual(t, s.reads, []ledger.Seqno{18, 19, 20, 21, 22, 23}, "read")
}

// A damaged row, or one from another seqno, is an error and adds no secret.
func TestOlderSecretsAreVerified(t *testing.T) {
	s := openRecovered(t, fixture.Dir(t, "ccf-services", "recover_twice_log"))
	c := s.cache()
	rowAt := s.newestSealed
	refused := 0
	for i := 0; i < len(s.raw[rowAt-1]); i += 7 {
		s.damage = func(raw []byte, at ledger.Seqno) []byte {
			if at == rowAt {
				raw[i] ^= 0x10
			}
			return raw
		}
		if tx, err := c.Fetch(t.Context(), s.recorded); err == nil {
			t.Fatalf("byte %d of the row changed, and %s is served", i, name(tx))
		}
		refused++
	}
	// The row of an older rekey in place of the newest.
	s.damage = func(raw []byte, at ledger.Seqno) []byte {
		if at == rowAt {
			return bytes.Clone(s.raw[30])
		}
		return raw
	}
	fixture.Fails(t, fixture.Err(c.Fetch(t.Context(), 17)), historical.ErrDamaged,
		"another entry in the place of the row")
	if n := len(s.chain.Links()); n != 1 || refused < 50 {
		t.Errorf("%d secrets are known after %d damaged rows", n, refused)
	}
	s.damage = nil
	s.fetch(c, 17)
}

// A node that knows the seqno of the predecessor's row starts there. That is the case after a
// recovery from a snapshot, when it got the newest two secrets.
func TestRememberedRowsLeadToOlderSecrets(t *testing.T) {
	s := openRecovered(t, fixture.Dir(t, "ccf-services", "recover_twice_log"))
	s.chain = &secret.Chain{}
	stored := ledger.Seqno(26) // of the secret from 1, under the one from 27
	for _, start := range []ledger.Seqno{27, 32, 44, 66, 68} {
		known, _ := s.secrets.At(start)
		fixture.Check(t, s.chain.Add(start, known, &stored))
	}
	reader := s.reader()
	reader.NewestSecretRow = nil
	fixture.Must(reader.Open(17))(t)
	fixture.DeepEqual(t, s.reads, []ledger.Seqno{17, 26}, "read")
	first := s.chain.Links()[0]
	if want := ledger.Seqno(11); first.Start != 1 || first.PreviousStored == nil ||
		*first.PreviousStored != want {
		t.Errorf("the first secret is from %d with its predecessor's row at %v", first.Start,
			first.PreviousStored)
	}
}
