package historical_test

import (
	"bytes"
	"errors"
	"net/http"
	"slices"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/node/serve/historical"
	"concordat/node/serve/http/frontend"
	"concordat/node/storage/archive"
	"concordat/tests/fixture"
	"concordat/tests/fixture/httparchive"
)

type archiveSource struct{ *archive.Archive }

func (a archiveSource) ReadEntry(s ledger.Seqno) ([]byte, error) {
	raw, _, err := a.ReadRun(s, s, 1)
	return raw, err
}

// archivedReader returns a reader that has all entries in an archive, and the archive's server.
func (s *recoveredLedger) archivedReader() (*historical.Reader, *httparchive.Server) {
	server, r := httparchive.Start(s), s.reader()
	server.Put(httparchive.Encode(1, s.raw))
	r.Archive = archive.New(s.Context(), archive.Config{
		URL: server.URL, MaxEntry: 1 << 20, Now: time.Now, Log: fixture.Quiet,
	})
	r.Source, r.Lacks = archiveSource{r.Archive}, func(ledger.Seqno) bool { return true }
	return &r, server
}

// A forged row with an older secret gives 503, and is forgotten.
func TestAForgedSecretInTheArchive(t *testing.T) {
	for _, after := range []string{`"encrypted_data":"`, `"previous_ledger_`} {
		s := openRecovered(t, fixture.Dir(t, "ccf-services", "recover_twice_log"))
		r, server := s.archivedReader()
		forged, row := slices.Clone(s.raw), bytes.Clone(s.raw[s.newestSealed-1])
		_, rest, _ := bytes.Cut(row, []byte(after))
		if rest[0] == 'A' {
			rest[0] = 'B'
		} else {
			rest[0] = 'A'
		}
		forged[s.newestSealed-1] = row
		server.Put(httparchive.Encode(1, forged))
		_, err := r.Open(17)
		if e, ok := errors.AsType[*frontend.Error](err); !ok ||
			e.Status != http.StatusServiceUnavailable {
			t.Errorf("%s: want 503, got %v", after, err)
		}
		server.Put(httparchive.Encode(1, s.raw))
		fixture.NoError(t, fixture.Err(r.Open(17)), after)
	}
}

// Until a recovered service opens, no row leads to the old secrets.
func TestAnArchiveIsNotBlamedBeforeTheOpening(t *testing.T) {
	s := loadRecorded(t, fixture.Dir(t, "ccf-services", "recover_twice_log"))
	_, created := s.recover()
	fixture.Check(t, s.chain.Add(created.Seqno, s.fresh, nil))
	r, server := s.archivedReader()
	fixture.Fails(t, fixture.Err(r.Open(17)), historical.ErrNoSecret)
	server.TakeCount()
	fixture.Fails(t, fixture.Err(r.Open(17)), historical.ErrNoSecret)
	fixture.Equal(t, server.TakeCount(), 0, "the cache stays")
}
