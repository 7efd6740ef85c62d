// Package oracle compares the node's verifiers of evidence with those of other projects, on genuine
// evidence and on evidence with changed bytes. It is a module of its own, so that the dependencies
// of those verifiers never reach the node.
//
// Known differences, each shown by a test: the others do not demand lists of revoked processors
// (oasis-core never, go-tdx-guest unless told). They ignore the case of letters in documents, and
// bytes after the certificates or the quote.
package oracle

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-tdx-guest/testing/testdata"
	"github.com/google/logger"

	"concordat/node/attest"
	"concordat/node/attest/dcap"
)

const oasis = "github.com/oasisprotocol/oasis-core/go"

// readModuleFile reads evidence that a module has for its own tests.
func readModuleFile(t testing.TB, module, name string) []byte {
	t.Helper()
	dir, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", module).Output()
	if err != nil {
		t.Fatalf("finding module %s: %v", module, err)
	}
	b, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(dir)), filepath.FromSlash(name)))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func fromOasis(t testing.TB, name string) []byte {
	t.Helper()
	return readModuleFile(t, oasis, "common/sgx/pcs/testdata/"+name)
}

// assembleCollateral puts a set together: documents from oasis, which has no lists of revoked
// certificates, and those lists from go-tdx-guest.
func assembleCollateral(t testing.TB, info, identity string) *dcap.Collateral {
	t.Helper()
	chain := fromOasis(t, "tcb_info_v3_fmspc_00606A000000_certs.pem")
	return &dcap.Collateral{
		TCBInfo: fromOasis(t, info), TCBInfoChain: chain, QEIdentity: fromOasis(t, identity),
		QEIdentityChain: chain,
		PCKCRL:          testdata.PckCrlBody, RootCRL: testdata.RootCrlBody,
	}
}

// ourVerifier verifies as a node would. The lists are of 2023, older or newer than the rest, so
// collateral may have expired.
func ourVerifier(t testing.TB, at int64) func(tee dcap.TEE, q []byte,
	set *dcap.Collateral) (*attest.Claims, error) {
	t.Helper()
	v, err := dcap.New(dcap.Options{
		Now: func() time.Time { return time.Unix(at, 0) },
		// as oasis does
		Policy: dcap.Policy{Expired: true, Statuses: []dcap.Status{dcap.HardeningNeeded}},
	})
	if err != nil {
		t.Fatal(err)
	}
	formats := map[dcap.TEE]attest.Format{dcap.SGX: attest.FormatSGX, dcap.TDX: attest.FormatTDX}
	return func(tee dcap.TEE, q []byte, set *dcap.Collateral) (*attest.Claims, error) {
		return v.Verify(&attest.Evidence{
			Format: formats[tee], Quote: q, Endorsements: set.Marshal(tee),
		})
	}
}

// Silences the log of go-tdx-guest.
func TestMain(m *testing.M) {
	logger.Init("oracle", false, false, io.Discard)
	os.Exit(m.Run())
}
