package outguard

import (
	"bytes"
	"cmp"
	"regexp"
	"strings"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/keyring"
	"concordat/ledger/sealed"
	"concordat/ledger/snapshot"
	"concordat/node/client/credential"
)

// The reasons for files that cannot be made again.
const (
	holdsPrivateKey  = "holds a private key"
	holdsSecretKey   = "holds a secret key"
	holdsCertificate = "holds a certificate"
	holdsPublicKey   = "holds a public key"
	holdsSecret      = "holds a sealed ledger secret"
	isLedgerFile     = "is a ledger file"
	isSnapshot       = "is a snapshot"
	isSnapshotOrTail = "is a snapshot, or the newest part of a ledger"
	isKeyring        = "is a keyring"
	isSealedModel    = "is the sealed file of a model"
)

// identify returns why a file must stay, or "". Its content decides, so that copies count too. Its
// name counts if the content may be a damaged or unreadable file of that kind.
func identify(name string, head []byte) string {
	what := identifyContent(head)
	if what == isSnapshotOrTail || what == "" && !isJSON(head) && !isCOSE(head) {
		return cmp.Or(identifyName(name), what)
	}
	return what
}

func isJSON(head []byte) bool { return bytes.HasPrefix(bytes.TrimSpace(head), []byte("{")) }

// isCOSE reports whether a file begins with the tag and the array of COSE_Sign1.
func isCOSE(head []byte) bool { return bytes.HasPrefix(head, []byte{0xd2, 0x84}) }

var (
	sealedSecret = regexp.MustCompile(`^\{"aad_text":`)
	// kubernetesSecret matches a manifest, whose keys are in base64.
	kubernetesSecret = regexp.MustCompile(`(?m)^kind: Secret\s*$`)
	// followerSealKey matches the file that `concordat follow` makes for --seal-key.
	followerSealKey = regexp.MustCompile(`^[A-Z2-7]{52}\s*$`)
)

// tableOffsetBytes precede the first entry of a ledger file. Snapshots, and the tails of
// backups, begin with an entry.
const tableOffsetBytes = 8

func identifyContent(head []byte) string {
	switch {
	case bytes.HasPrefix(head, []byte(keyring.Magic)):
		return isKeyring
	case beginsEntry(head[min(tableOffsetBytes, len(head)):]):
		return isLedgerFile
	case beginsEntry(head):
		return isSnapshotOrTail
	case sealedSecret.Match(head):
		return holdsSecret
	case followerSealKey.Match(head) || kubernetesSecret.Match(head):
		return holdsSecretKey
	}
	switch found := credential.Detect(head); {
	case found == credential.PrivateKey:
		return holdsPrivateKey
	case isJSON(head) || isCOSE(head): // receipts, requests and proposals quote certificates
	case found == credential.Certificate:
		return holdsCertificate
	case found == credential.PublicKey:
		return holdsPublicKey
	}
	return ""
}

func beginsEntry(b []byte) bool {
	_, err := ledger.ParseHeader(b)
	return err == nil
}

func identifyName(name string) string {
	_, isChunk := chunk.ParseName(name)
	_, isState := snapshot.ParseName(name)
	_, isRing := keyring.ParseName(name)
	_, isModel := sealed.ParseName(name)
	switch {
	case isChunk || name == "ledger.tail":
		return isLedgerFile
	case isState:
		return isSnapshot
	case isRing:
		return isKeyring
	case isModel:
		return isSealedModel
	case strings.HasSuffix(name, "_privk.pem"):
		return holdsPrivateKey
	case strings.HasSuffix(name, ".key"):
		return holdsSecretKey
	}
	return ""
}
