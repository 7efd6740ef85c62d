// barekeys.go makes a folder from the private keys of an organisation.

package founding

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"path/filepath"
	"time"

	"concordat/governance/organisation"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/client/credential"
	"concordat/node/client/profile"
)

// BareKeys is a folder that has the keys of InitMember, and no profile.
type BareKeys struct {
	folder           *Folder
	member, operator *keys.PrivateKey
	recovery         *keys.EncryptionKey
	// existing is the member's key if that is elsewhere. Then member is nil.
	existing *ExistingKey
}

// ReadBareKeys reads the three keys, or two of them beside an existing key of the member.
func ReadBareKeys(dir string, store profile.Store, files credential.Reader,
	existing *ExistingKey) (*BareKeys, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	k := &BareKeys{folder: &Folder{dir: dir, store: store, KeyReader: files}, existing: existing}
	for _, name := range []string{memberKeyFile, recoveryKeyFile, operatorKeyFile} {
		if name == memberKeyFile && existing != nil {
			continue
		}
		text, err := files.ReadKey(k.folder.path(name))
		switch {
		case err != nil:
		case name == memberKeyFile:
			k.member, err = keys.ParsePrivateKeyPEM(text)
		case name == operatorKeyFile:
			k.operator, err = keys.ParsePrivateKeyPEM(text)
			k.folder.unlockedOperatorKey = text
		default:
			k.recovery, err = keys.ParseEncryptionKeyPEM(text)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w: run this in your copy of the folder of `concordat init member`, or in one with its _privk.pem files, and name a member's key in a vault with --signer", name, err)
		}
	}
	return k, nil
}

// MemberKeyID returns the id of the member's key.
func (k *BareKeys) MemberKeyID() string {
	if k.existing != nil {
		return keyID(k.existing.Member.Cert)
	}
	return k.member.ID()
}

// MemberKeyID returns the id of the member's key.
func (id Identity) MemberKeyID() string { return keyID([]byte(id.MemberCert)) }

// Folder returns the folder of the keys. It has no card and no profile until Rebuild.
func (k *BareKeys) Folder() *Folder { return k.folder }

// Rebuild writes the certificates, the card and the profile, as InitMember did.
func (k *BareKeys) Rebuild(ctx context.Context, p *Present) (*Folder, error) {
	id, err := k.FindIdentity(p)
	if err != nil {
		return nil, err
	}
	key, err := k.memberKey(id)
	if err != nil {
		return nil, err
	}
	f := k.folder
	if f.Card, err = signCard(ctx, id, key.Member); err != nil {
		return nil, err
	}
	files := []file{{name: operatorCertFile, content: []byte(id.OperatorCert)}}
	// A vault may give out the same certificate in another form.
	have, _ := readFile(f.path(memberCertFile))
	if string(firstCert(string(have))) != id.MemberCert {
		files = append(files, file{name: memberCertFile, content: []byte(id.MemberCert)})
	}
	if err := f.createFiles(files); err != nil {
		return nil, fmt.Errorf("%w than your keys and the ledger have: remove it", err)
	}
	if err := f.replaceFile(CardFile(id.Name), f.Card.Marshal()); err != nil {
		return nil, err
	}
	f.Profile = &profile.Profile{
		Name: id.Name, MemberCert: memberCertFile, MemberKey: key.File, Signer: key.Signer,
		RecoveryKey: recoveryKeyFile, Memory: followerDir,
	}
	if err := f.Profile.Resolve(f.dir); err != nil {
		return nil, err
	}
	return f, f.saveProfile()
}

// memberKey returns the key with the certificate that the ledger has for it.
func (k *BareKeys) memberKey(id Identity) (*ExistingKey, error) {
	if k.existing != nil && k.existing.Member.ID != id.MemberID() {
		return nil, refusal("the ledger has another certificate for your member's key: name that one with --member-cert")
	} else if k.existing != nil {
		return k.existing, nil
	}
	key, err := k.member.PEM()
	if err != nil {
		return nil, err
	}
	member, err := client.NewMember([]byte(id.MemberCert), key)
	return &ExistingKey{Member: member, File: memberKeyFile}, err
}

// ErrNoMember means that a ledger's present members do not include an organisation.
var ErrNoMember = refusal("your key is no member's at the end of this ledger: take your newest keys, and the newest backup")

// FindIdentity returns the organisation that has these keys, and writes nothing.
func (k *BareKeys) FindIdentity(p *Present) (Identity, error) {
	recovery, err := k.recovery.PublicPEM()
	if err != nil {
		return Identity{}, err
	}
	for i := range p.Organisations {
		o := &p.Organisations[i]
		cert := firstCert(p.memberCerts[o.MemberID])
		if keyID(cert) != k.MemberKeyID() {
			continue
		}
		if o.RecoveryKey != "" && !isSameRecoveryKey(o.RecoveryKey, string(recovery)) {
			return Identity{}, refusal("%s is not the recovery key that the ledger has for you: bring that one", recoveryKeyFile)
		}
		id := Identity{
			Name: cmp.Or(o.Name, "member"), MemberCert: string(cert), RecoveryKey: string(recovery),
		}
		id.OperatorCert, err = k.findOperatorCert(o, id.Name)
		return id, err
	}
	return Identity{}, ErrNoMember
}

// findOperatorCert also looks in the folder, since a ledger without records has only the digest of
// that certificate. At last it makes a new one, for whose node members have to vote.
func (k *BareKeys) findOperatorCert(o *organisation.Organisation, name string) (string, error) {
	read := func(name string) []byte {
		text, _ := readFile(k.folder.path(name)) // each is optional
		return text
	}
	candidates := []string{o.OperatorCert, string(read(operatorCertFile))}
	if card, err := ParseCard(read(CardFile(name))); err == nil {
		candidates = append(candidates, card.OperatorCert)
	}
	if inv, err := ParseInvitation(read(InvitationFile)); err == nil {
		for _, card := range inv.Cards {
			candidates = append(candidates, card.OperatorCert)
		}
	}
	for _, text := range candidates {
		if keyID([]byte(text)) == k.operator.ID() {
			return string(firstCert(text)), nil
		}
	}
	if o.OperatorCert != "" {
		return "", refusal("%s is not the operator's key that the ledger has for you: bring that one", operatorKeyFile)
	}
	cert, err := keys.NodeSelfCert(rand.Reader, k.operator, "CN="+name+"-operator", nil,
		keys.ValidForDays(time.Now(), identityDays))
	return string(cert), err
}
