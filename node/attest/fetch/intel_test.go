package fetch_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/node/attest/dcap"
	"concordat/node/attest/fetch"
	"concordat/tests/fixture"
)

// Cached collateral replaces a new request for a day. After that it is used only if the server does
// not answer.
func TestCollateralOfIntel(t *testing.T) {
	asked, down, greeting := 0, false, false
	recorded := collateral(t)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked++
		if down {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		for _, name := range []string{
			"TCB-Info-Issuer-Chain", "SGX-Enclave-Identity-Issuer-Chain",
			"SGX-PCK-CRL-Issuer-Chain",
		} {
			w.Header().Set(name, url.PathEscape("a+b chain\n"))
		}
		switch {
		case greeting:
			_, _ = w.Write([]byte("<html>please log in"))
		case strings.Contains(r.URL.Path, "crl"):
			_, _ = w.Write(recorded.RootCRL)
		default:
			_, _ = w.Write([]byte(r.URL.Path))
		}
	}))
	defer s.Close()
	now, dir := time.Now(), t.TempDir()
	get := func(dir string) (*dcap.Collateral, error) {
		f := newFetcher(dir)
		f.Now = func() time.Time { return now }
		b, err := f.IntelCollateral(t.Context(), s.URL+"/",
			dcap.CollateralID{TEE: dcap.TDX, FMSPC: "00806f050000", CA: "platform"})
		if err != nil {
			return nil, err
		}
		return dcap.ParseCollateral(b)
	}
	for _, step := range []struct {
		name  string
		later time.Duration
		down  bool
		asked int
	}{
		{"first", 0, false, 4}, {"soon", time.Hour, false, 0}, {"the next day", 24 * time.Hour, false, 4}, {"server down", 48 * time.Hour, true, 12},
	} {
		now, down, asked = now.Add(step.later), step.down, 0
		set, err := get(dir)
		if err != nil || asked != step.asked {
			t.Fatalf("%s: %v, asked %d times", step.name, err, asked)
		}
		if !strings.HasPrefix(string(set.TCBInfo), "/tdx/") ||
			!strings.HasPrefix(string(set.QEIdentity), "/tdx/") ||
			!bytes.Equal(set.RootCRL, recorded.RootCRL) ||
			string(set.TCBInfoChain) != "a+b chain\n" {
			t.Errorf("%s: %q", step.name, set)
		}
	}
	if _, err := get(t.TempDir()); err == nil {
		t.Error("nothing kept and the server down, yet there is collateral")
	}
	dir, down, greeting = t.TempDir(), false, true
	if _, err := get(dir); err == nil {
		t.Error("a proxy's page is collateral")
	}
	greeting = false
	fixture.DeepEqual(t, fixture.Must(get(dir))(t).RootCRL, recorded.RootCRL,
		"after a proxy's page")
}

// The address of a cache may have one.
func TestNoErrorHasThePassword(t *testing.T) {
	f := &fetch.Fetcher{Now: time.Now}
	for _, status := range []int{200, 404, 429, 500} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
		}))
		defer s.Close()
		address := strings.Replace(s.URL, "://", "://user:secret@", 1)
		for _, base := range []string{address, address + "/%zz"} {
			if err := f.ProbePCCS(t.Context(), base); err == nil ||
				strings.Contains(err.Error(), "secret") {
				t.Errorf("%d: %v", status, err)
			}
		}
	}
}

// Neither a new response has it, nor one that an older version cached. That one still serves while
// the server is down.
func TestNoCachedResponseHasThePassword(t *testing.T) {
	list := collateral(t).RootCRL
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "secret" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		_, _ = w.Write(list)
	}))
	defer s.Close()
	base := strings.Replace(s.URL, "://", "://user:secret@", 1)
	whole := base + "/sgx/certification/v4/rootcacrl"
	older := fmt.Sprintf("%x.json", sha256.Sum256([]byte(whole)))
	reach := func(dir string) {
		t.Helper()
		fixture.Check(t, (&fetch.Fetcher{Dir: dir, Now: time.Now}).ProbePCCS(t.Context(), base))
		files := fixture.Must(os.ReadDir(dir))(t)
		if len(files) != 1 || files[0].Name() == older {
			t.Fatalf("the folder has %v", files)
		}
		text := fixture.File(t, dir, files[0].Name())
		if bytes.Contains(text, []byte("secret")) {
			t.Errorf("the file has the password: %.100s", text)
		}
	}
	reach(t.TempDir())
	s.Close()
	dir := t.TempDir()
	text := fixture.Encode(t, map[string]any{"url": whole, "body": list})
	fixture.Write(t, filepath.Join(dir, older), text)
	reach(dir)
}
