package cose

import (
	"crypto/ecdsa"
	"fmt"
	"io"

	"concordat/ledger"
	"concordat/ledger/keys"
)

// Identity is a service's signature over the key of the service before it, and over the stretch of
// the ledger that this key signed. The first one of a ledger is over its own key and has no end. It
// is stored in public:ccf.internal.previous_service_identity_endorsement.
type Identity struct {
	IssuedAt uint64
	Start    ledger.TxID
	End      ledger.TxID   // zero in the first one
	EndRoot  ledger.Digest // last root that the endorsed key signed; only with End
	Key      []byte        // DER SubjectPublicKeyInfo of the endorsed key
	Message  *Sign1
}

// SignIdentity endorses a key. The bytes are in CCF's order: 1, 15, "ccf.v1".
func SignIdentity(random io.Reader, key *keys.PrivateKey, id Identity) ([]byte, error) {
	s := &Sign1{Protected: id.encodeProtected(Algorithm(key.Public().Curve), asListed)}
	return signMessage(random, key, s, id.Key)
}

func (id *Identity) encodeProtected(alg int64, o mapOrder) []byte {
	epoch := [][]byte{AppendText(AppendText(nil, labelEpochStart), id.Start.String())}
	if !id.End.IsZero() {
		epoch = append(epoch, AppendText(AppendText(nil, labelEpochEnd), id.End.String()),
			AppendBytes(AppendText(nil, labelEpochRoot), id.EndRoot[:]))
	}
	return o.appendMap(nil,
		AppendInt(AppendInt(nil, labelAlg), alg),
		o.appendMap(AppendInt(nil, labelClaims),
			AppendHead(AppendInt(nil, claimIssuedAt), MajorUint, id.IssuedAt)),
		o.appendMap(AppendText(nil, labelCCF), epoch...))
}

// ParseIdentity reads an identity endorsement.
func ParseIdentity(b []byte) (*Identity, error) {
	s, err := ParseSign1(b)
	if err != nil {
		return nil, err
	}
	id := &Identity{Message: s, Key: s.Payload}
	if s.Detached || len(s.Payload) == 0 {
		return nil, fmt.Errorf("%w: identity endorsement without the endorsed key", ErrMalformed)
	}
	claims, _ := s.Header.Map(labelClaims)
	var ok bool
	if id.IssuedAt, ok = claims.Uint(claimIssuedAt); !ok {
		return nil, fmt.Errorf("%w: identity endorsement without a time of issue", ErrMalformed)
	}
	ccfHeader, _ := s.Header.Map(labelCCF)
	start, _ := ccfHeader.Text(labelEpochStart)
	if id.Start, err = ledger.ParseTxID(start); err != nil {
		return nil, fmt.Errorf("%w: identity endorsement without a start of its epoch",
			ErrMalformed)
	}
	return id, id.parseEnd(ccfHeader)
}

func (id *Identity) parseEnd(ccfHeader Header) error {
	if !ccfHeader.Has(labelEpochEnd) && !ccfHeader.Has(labelEpochRoot) {
		return nil
	}
	end, _ := ccfHeader.Text(labelEpochEnd)
	root, _ := ccfHeader.Bytes(labelEpochRoot)
	txid, err := ledger.ParseTxID(end)
	if err != nil || len(root) != len(id.EndRoot) {
		return fmt.Errorf("%w: identity endorsement with half an end of its epoch", ErrMalformed)
	}
	id.End = txid
	copy(id.EndRoot[:], root)
	return nil
}

// Verify checks that the endorsing key signed it.
func (id *Identity) Verify(endorsing *ecdsa.PublicKey) error {
	return id.Message.Verify(endorsing, nil)
}

// HasKnownEncoding reports whether the message is byte for byte what a known release writes for
// these values and this signature. Other bytes may be just as valid.
func (id *Identity) HasKnownEncoding(message []byte) bool {
	return id.Message.hasKnownEncoding(message, func(o mapOrder) []byte {
		return id.encodeProtected(id.Message.Alg(), o)
	})
}

// VerifyIdentities walks endorsements from the newest to the oldest, starting from the key of the
// current service, and returns the key that signed the transaction. Each endorsed stretch must end
// where the next newer one begins, one recovery (two views) earlier. The oldest must reach the
// transaction.
func VerifyIdentities(current *ecdsa.PublicKey, newestFirst [][]byte,
	tx ledger.TxID) (*ecdsa.PublicKey, error) {
	key := current
	var newer *Identity
	for i, b := range newestFirst {
		id, err := ParseIdentity(b)
		if err != nil {
			return nil, fmt.Errorf("endorsement %d: %w", i, err)
		}
		if err := id.Verify(key); err != nil {
			return nil, fmt.Errorf("endorsement %d: %w", i, err)
		}
		if newer != nil && !newer.Follows(id) {
			return nil, fmt.Errorf("endorsement %d: its epoch ends at %v, not right before %v", i,
				id.End, newer.Start)
		}
		if key, err = keys.ParseSPKI(id.Key); err != nil {
			return nil, fmt.Errorf("endorsement %d: %w", i, err)
		}
		newer = id
	}
	if newer != nil && (tx.Seqno < newer.Start.Seqno || tx.Seqno > newer.End.Seqno ||
		tx.View < newer.Start.View || tx.View > newer.End.View) {
		return nil, fmt.Errorf("the endorsements lead to epoch %v to %v, which does not hold %v",
			newer.Start, newer.End, tx)
	}
	return key, nil
}

// viewsPerRecovery is the number of views that a recovery adds.
const viewsPerRecovery = 2

// Follows reports whether an endorsed stretch begins right after an older one, one recovery later.
func (id *Identity) Follows(older *Identity) bool {
	return !older.End.IsZero() && id.Start.View == older.End.View+viewsPerRecovery &&
		id.Start.Seqno == older.End.Seqno+1
}
