package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/client/credential"
	"concordat/node/tools/audit/ledgercheck"
	"concordat/tests/fixture"
)

// TestShowLedgerRanges: by seqno, transaction id and time, for each end separately.
func TestShowLedgerRanges(t *testing.T) {
	trio := fixture.Dir(t, "ccf-services", "trio_log", "ledger")
	all := runCLI(t, "ledger", "show", trio).Out
	last := strings.Count(all, "ledger_") // one entry for each file name
	for args, want := range map[string]struct {
		code  int
		count int
		text  string
	}{
		"--from 4.120 --to 4.121":                 {exitOK, 2, "4.120 "},
		"--from 120 --to 4.121":                   {exitOK, 2, "4.121 "},
		"--from 1.120":                            {exitError, 0, "transaction 1.120 is not in this ledger, which has 4.120 in its place"},
		"--to 4.9999":                             {exitError, 0, "transaction 4.9999 is not in these files, which have 1 to 1"},
		"--from 2020-01-01":                       {exitOK, last, ""},
		"--to 2020-01-01":                         {exitOK, 0, "no entry to show"},
		"--to 2100-01-01":                         {exitOK, last, ""},
		"--to 0":                                  {exitUsage, 0, "is after --to 0"},
		"--from 0x78 --to 1_21":                   {exitOK, 2, "4.120 "},
		"--from 01/02/2026":                       {exitUsage, 0, "want a seqno, a transaction id as in 2.145, or a time as in 2026-03-01"},
		"--from 2026-03-02 --to 2026-03-01T10:00": {exitUsage, 0, "is after --to"},
		"--from 2026-03 --to 2026-02":             {exitUsage, 0, "is after --to"},
		"--to 2100-01":                            {exitOK, last, ""},
		"--transaction 3.120":                     {exitError, 0, "which has 4.120 in its place"},
		"--transaction 120":                       {exitUsage, 0, "--transaction"},
		"--transaction 4.120 --to 4.121":          {exitUsage, 0, "--transaction excludes"},
		"--member nobody":                         {exitError, 0, "these files name no member"},
	} {
		got := runCLI(t, append([]string{"ledger", "show", trio}, strings.Fields(args)...)...).
			Exits(want.code).PrintsAnywhere(want.text)
		fixture.Equal(t, strings.Count(got.Out, "ledger_"), want.count, args)
	}
}

// After an election another clock counts. Each entry is still in the period of its own time.
func TestPeriodsWithClockRegression(t *testing.T) {
	var times []signatureTime
	for i, at := range []string{"11:00:00", "12:00:00", "11:59:58", "13:00:00"} {
		when := fixture.Must(time.Parse(time.DateTime, "2026-03-01 "+at))(t)
		times = append(times, signatureTime{ledger.Seqno(2 * (i + 1)), when.Unix()})
	}
	for period, want := range map[[2]string][]ledger.Seqno{
		{"2026-03", "2026-03-01T12:00"}:    {1, 2, 5, 6},
		{"2026-03-01T12:00", "2026-03"}:    {3, 4, 7, 8},
		{"2026-03-01", "2026-03-01"}:       {1, 2, 3, 4, 5, 6, 7, 8},
		{"2", "2026-03-01T13:00:00+01:00"}: {2, 5, 6},
		{"2026-02", "2026-02"}:             nil,
		{"2026-03-02", "2026-04"}:          nil,
	} {
		s := entrySelection{flags: &showFlags{}}
		fixture.Check(t, errors.Join(s.flags.from.Set(period[0]), s.flags.to.Set(period[1])))
		s.from, s.to = s.flags.seqnoRange()
		s.nextTime, s.stopTimes = iter.Pull(slices.Values(times))
		var got []ledger.Seqno
		for seqno := ledger.Seqno(1); seqno <= 9; seqno++ {
			if _, _, selected := s.selectEntry(&ledger.Entry{}, seqno); selected {
				got = append(got, seqno)
			}
		}
		s.stopTimes()
		fixture.SlicesEqual(t, got, want, period)
		fixture.Equal(t, s.untimed, 1, period)
	}
}

// copyLedgerWithChange copies a recorded ledger with one file changed.
func copyLedgerWithChange(t *testing.T, file string, change func([]byte) []byte) string {
	dir := t.TempDir()
	for _, name := range fixture.Glob(t, "ccf-services/solo_js/ledger/ledger_*") {
		b := fixture.File(t, name)
		if filepath.Base(name) == file {
			b = change(b)
		}
		fixture.Write(t, filepath.Join(dir, filepath.Base(name)), b)
	}
	return dir
}

// An auditor asks whether a transaction happened, and with which content.
func TestShowOneTransaction(t *testing.T) {
	from := fixture.Dir(t, "ccf-services", "solo_js")
	whole, key := filepath.Join(from, "ledger"), func(i int) string {
		return fmt.Sprintf(" --recovery-key %s/common/member%d_enc_privk.pem", from, i)
	}
	cert := " --service-cert " + filepath.Join(from, "common", "service_cert.pem")
	flipped := func(at int) string { // in 2.31
		return copyLedgerWithChange(t, "ledger_13-44.committed", func(b []byte) []byte {
			b[13625+at] ^= 1
			return b
		})
	}
	altered, readErr := flipped(100), flipped(ledger.HeaderSize+ledger.TagSize)
	otherRules := copyLedgerWithChange(t, filepath.Base(fixture.Glob(t,
		"ccf-services/solo_js/ledger/ledger_1-*")[0]), func(b []byte) []byte {
		b[bytes.Index(b, []byte("class Action"))] = 'C'
		return b
	})
	unsigned := copyLedgerWithChange(t, "ledger_171", func(b []byte) []byte { // an entry, and its signature
		return b[:8+ledger.HeaderSize+fixture.Must(ledger.ParseHeader(b[8:]))(t).Size]
	})
	for _, c := range []struct {
		dir, args string
		code      int
		want      string
	}{
		{whole, "2.31" + cert + key(0) + key(1), exitOK,
			" signed, commit not proven: this is what the service signed\n           records: 1 write, 0 removes\n             1 = after rekey 1 private 1\n"},
		{whole, "2.26" + cert, exitOK, "public:records: 0 writes, 1 remove\n             101 is removed\n"},
		{whole, "2.31" + cert, exitOK, "87 private\n           time 20"},
		{whole, "2.31" + key(0) + key(1), exitOK, "by whom is not checked"},
		{whole, "2.31" + key(0), exitError, "not enough recovery shares: name the keys of as many"},
		{whole, "2.31" + cert + key(0) + key(1) + " --output json", exitOK, `"verdict":"proven"`},
		{whole, "2.31" + key(0) + key(1) + " --output json", exitOK, `"verdict":"consistent"`},
		{otherRules, "2.159" + cert, exitOK, "export function validate(input)"}, // no difference
		{altered, "2.31" + cert, exitRefused, "ALTERED: this is not what was signed"},
		{altered, "2.30" + cert, exitOK, " signed, commit not proven: "},
		{readErr, "2.31" + cert, exitRefused, "2.31 was altered, or an entry near it"},
		{unsigned, "2.171" + cert, exitNotReady, "2.171 is not signed yet"},
		{whole, "2.31 --service-cert " +
			fixture.Dir(t, "ccf-services", "trio_log", "common", "service_cert.pem"),
			exitRefused, "NOT proven"},
	} {
		runCLI(t, append([]string{"ledger", "show", c.dir, "--transaction"},
			strings.Fields(c.args)...)...).Exits(c.code).PrintsAnywhere(c.want)
	}
}

// TestShowConstitutionChanges: a new constitution is shown as its difference, with all who had a
// part in it. Programs get the whole text.
func TestShowConstitutionChanges(t *testing.T) {
	const rules = "public:ccf.gov.constitution"
	dir := fixture.Dir(t, "ccf-services", "solo_js", "ledger")
	for _, c := range []struct {
		args string
		want []string
	}{
		{"--governance --from 2.2 --table " + rules, []string{
			"2.159     ballot on d8bd72cc… by member3 (e65452e9…): yes",
			"Accepted: member1 (3c9bfef9…) yes, member3 (e65452e9…) yes, member0 (f3054c55…) yes\n",
			"proposed by member0 (f3054c55…) in 2.156\n", "            +// tail\n172 entries",
		}},
		{"--governance --member member3 --from 2.100", []string{" by member3 (", "\n172 entries"}},
		{"--transaction 2.159 --table " + rules, []string{rules + ": 1 write, 0 removes\n", "+// tail\n"}},
		{"--transaction 2.159 --output json", []string{"export function validate(input)"}},
		{"--member f3054c55… --from 2.156 --to 2.157", []string{"2.156 "}},
	} {
		runCLI(t, append([]string{"ledger", "show", dir}, strings.Fields(c.args)...)...).
			Exits(exitOK).Prints(c.want...)
	}
	got := runCLI(t, "ledger", "show", dir, "--governance", "--member", "member3")
	if strings.Contains(got.Out, " by member0 (f3054c55…), signature") {
		t.Errorf("it shows what others did: %+v", got)
	}
}

// TestShowOnlyWhatWasAudited: somebody may exchange the files after the audit.
func TestShowOnlyWhatWasAudited(t *testing.T) {
	dir := fixture.Dir(t, "ccf-services", "trio_log", "ledger")
	for _, last := range []ledger.Seqno{4, 5} {
		a := newApp(Stdio{Out: io.Discard, Err: io.Discard}, os.Getenv)
		p := fixture.Must(a.auditEntries(&showFlags{}, credential.Reader{}, []string{dir}, 2, 4))(t)
		d := fixture.Must(chunk.OpenDir(dir))(t)
		for seqno := ledger.Seqno(2); seqno <= last; seqno++ {
			p.observePrinted(fixture.Must(d.Parse(seqno))(t))
		}
		if err := p.exitError(""); errors.Is(err, ledgercheck.ErrChanged) != (last != 4) {
			t.Errorf("2 to %d read after an audit of 2 to 4: %v", last, err)
		}
	}
}
